#include "node/runtime/loop/ring.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

/* An index counts all bytes since the ring was opened; 64 bits never wrap in practice. Its distance from the origin,
 * modulo the capacity, is the position in memory. A record is a header with its weight and length, then its bytes,
 * rounded up to RING_ALIGN. If a record does not fit before the end of the memory, a SKIP header marks the gap and the
 * record starts at position 0.
 *
 * When the ring is empty, the writer may begin again at position 0, so that light traffic always uses the same pages.
 * It does so by moving the origin, from which positions count. The origin needs no atomic access: the reader loads it
 * only while it has records to release, and the writer stores it only while there are none.
 *
 * Sleeping and waking use Dekker's algorithm: each side stores its own flag, then loads the other's. All four accesses
 * are sequentially consistent, so at least one side sees the other's store. Fences would also work, but
 * ThreadSanitizer does not understand them. */
typedef uint64_t ring_header;

#define SKIP UINT64_MAX
#define NOT_WAITING UINT64_C(0)

/* After so many bytes, the writer looks at the start of each batch whether the ring is empty. */
#define RESTART_BYTES 8192

static_assert(sizeof(ring_header) == RING_ALIGN, "the bytes after a header must stay aligned");

/* Each thread avoids the shared cache lines. A field *_copy is a thread's private copy of a value that it stores
 * itself. A field *_seen is the value of the other thread when it was last loaded, and may be out of date. */
struct ring {
    /* constant */
    char *memory;
    uint64_t capacity;
    uint32_t records_max;
    struct ring_bell *bell; /* the reader's */
    uint64_t bit;           /* in bell->active */

    /* only used by the writer */
    _Alignas(RING_CACHE_LINE) uint64_t committed;
    uint64_t reserved_at;   /* where the reserved record begins */
    uint64_t reserved_size; /* including its header; 0: nothing is reserved */
    uint64_t published_copy;
    uint64_t released_seen; /* <released> when it was last read */
    uint32_t committed_records;
    uint32_t released_records_seen;
    uint64_t origin_copy;
    uint64_t used_bytes;     /* from position 0, since the last ring_trim(); see note_use() */
    uint64_t resident_bytes; /* at most so many had pages after the last ring_trim() */

    _Alignas(RING_CACHE_LINE) _Atomic uint64_t published; /* stored by the writer */
    uint64_t origin;                                      /* stored before it */

    /* only used by the reader */
    _Alignas(RING_CACHE_LINE) uint64_t read;
    uint64_t peeked_end; /* end of the peeked record; 0: none was peeked */
    uint64_t published_seen;
    uint64_t released_copy;
    uint64_t origin_seen;
    uint32_t peeked_weight;
    uint32_t read_records;

    _Alignas(RING_CACHE_LINE) _Atomic uint64_t released; /* stored by the reader */
    _Atomic uint32_t released_records;                   /* stored before it */

    /* Wake the writer when <released> reaches this index. Set by the writer, cleared by both. */
    _Alignas(RING_CACHE_LINE) _Atomic uint64_t wanted;
};

uint64_t ring_bell_active(const struct ring_bell *bell)
{
    return atomic_load(&bell->active);
}

void ring_bell_set(struct ring_bell *bell)
{
    atomic_store(&bell->is_set, true);
}

/* A writer that still sees the bell set wakes the reader once too often. That is harmless. */
void ring_bell_clear(struct ring_bell *bell)
{
    if (atomic_load_explicit(&bell->is_set, memory_order_relaxed))
        atomic_store_explicit(&bell->is_set, false, memory_order_relaxed);
}

/* Any thread: true if the caller must wake the reader. Only one of several callers gets true.
 * Before the call, publish the data with a sequentially consistent store. */
static bool must_ring(struct ring_bell *bell)
{
    return atomic_load(&bell->is_set) && atomic_exchange(&bell->is_set, false);
}

struct ring *ring_open(size_t capacity, uint32_t records_max, struct ring_bell *bell,
                       unsigned number)
{
    struct ring *ring;

    assert(capacity >= RING_CAPACITY_MIN && capacity <= RING_CAPACITY_MAX);
    assert((capacity & (capacity - 1)) == 0);
    assert(bell != NULL && number < 64);
    ring = aligned_alloc(RING_CACHE_LINE, sizeof *ring);
    if (ring == NULL)
        return NULL;
    *ring = (struct ring){.capacity = capacity,
                          .records_max = records_max,
                          .bell = bell,
                          .bit = UINT64_C(1) << number};
    ring->memory = mmap(NULL, capacity, PROT_READ | PROT_WRITE,
                        MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    if (ring->memory == MAP_FAILED) {
        free(ring);
        return NULL;
    }
    madvise(ring->memory, capacity, MADV_NOHUGEPAGE); /* one would cover neighbouring rings, too */
    return ring;
}

void ring_close(struct ring *ring)
{
    if (ring == NULL)
        return;
    munmap(ring->memory, ring->capacity);
    free(ring);
}

/* Once the ring is empty, a record of this size always fits: either before the end of the memory, or at its start. */
size_t ring_record_max(const struct ring *ring)
{
    return (size_t)ring->capacity / 2 - sizeof(ring_header);
}

/* <distance> is that of an index from the origin. */
static ring_header *header_at(const struct ring *ring, uint64_t distance)
{
    return (ring_header *)(void *)(ring->memory + (distance & (ring->capacity - 1)));
}

static uint64_t bytes_to_end(const struct ring *ring, uint64_t distance)
{
    return ring->capacity - (distance & (ring->capacity - 1));
}

/* The bytes that a record of <len> bytes occupies. */
static uint64_t record_size(size_t len)
{
    return sizeof(ring_header) + ((uint64_t)len + RING_ALIGN - 1) / RING_ALIGN * RING_ALIGN;
}

/* The index at which the next record begins if it occupies <size> bytes. */
static uint64_t next_record_at(const struct ring *ring, uint64_t size)
{
    uint64_t rest = bytes_to_end(ring, ring->committed - ring->origin_copy);

    return ring->committed + (size > rest ? rest : 0);
}

/* Whether the next record, which ends at <end>, has to wait. */
static bool is_full(const struct ring *ring, uint64_t end)
{
    return end - ring->released_seen > ring->capacity ||
           ring->committed_records - ring->released_records_seen >= ring->records_max;
}

static void load_released(struct ring *ring)
{
    ring->released_seen = atomic_load_explicit(&ring->released, memory_order_acquire);
    ring->released_records_seen =
        atomic_load_explicit(&ring->released_records, memory_order_relaxed);
}

/* Adds the bytes from the origin on to <used_bytes>. All records that the reader has not released are among them. */
static void note_use(struct ring *ring)
{
    uint64_t bytes = ring->committed - ring->origin_copy;

    if (bytes > ring->used_bytes)
        ring->used_bytes = bytes < ring->capacity ? bytes : ring->capacity;
}

bool ring_is_drained(struct ring *ring)
{
    load_released(ring);
    return ring->released_seen == ring->committed;
}

static void restart_if_empty(struct ring *ring)
{
    if (!ring_is_drained(ring))
        return;
    note_use(ring);
    ring->origin = ring->origin_copy = ring->committed;
}

char *ring_reserve(struct ring *ring, size_t len)
{
    uint64_t size;
    uint64_t at;

    ring->reserved_size = 0;
    if (len > ring_record_max(ring))
        return NULL;
    size = record_size(len);
    if (ring->committed == ring->published_copy &&
        ring->committed - ring->origin_copy >= RESTART_BYTES)
        restart_if_empty(ring);
    at = next_record_at(ring, size);
    if (is_full(ring, at + size)) {
        load_released(ring);
        if (is_full(ring, at + size))
            return NULL;
    }
    if (at != ring->committed)
        *header_at(ring, ring->committed - ring->origin_copy) = SKIP;
    ring->reserved_at = at;
    ring->reserved_size = size;
    return (char *)(header_at(ring, at - ring->origin_copy) + 1);
}

void ring_commit(struct ring *ring, size_t len, uint32_t weight)
{
    uint64_t size = record_size(len);

    assert(ring->reserved_size > 0);
    assert(size <= ring->reserved_size);
    *header_at(ring, ring->reserved_at - ring->origin_copy) = (ring_header)weight << 32 | len;
    ring->committed = ring->reserved_at + size;
    ring->committed_records += weight;
    ring->reserved_size = 0;
}

bool ring_publish(struct ring *ring)
{
    if (ring->committed == ring->published_copy)
        return false;
    ring->published_copy = ring->committed;
    atomic_store(&ring->published, ring->committed);
    if ((atomic_load(&ring->bell->active) & ring->bit) == 0)
        atomic_fetch_or(&ring->bell->active, ring->bit);
    return must_ring(ring->bell);
}

/* The index that <released> must reach before the writer is woken. It leaves room for the record, and half of the ring
 * free, so that the writer is not woken for every single record. The reader always gets there: the index never exceeds
 * what was published. */
static uint64_t release_target(const struct ring *ring, size_t len)
{
    uint64_t size = record_size(len);
    uint64_t end = next_record_at(ring, size) + size;
    uint64_t needed_for_record = end > ring->capacity ? end - ring->capacity : 0;
    uint64_t half = ring->capacity / 2;
    uint64_t needed_for_half = ring->committed > half ? ring->committed - half : 0;

    if (ring->committed_records - ring->released_records_seen >= ring->records_max)
        needed_for_half = ring->committed - (ring->committed - ring->released_seen) / 2;
    return needed_for_record > needed_for_half ? needed_for_record : needed_for_half;
}

bool ring_wait_for_room(struct ring *ring, size_t len)
{
    uint64_t wanted;

    assert(len <= ring_record_max(ring));
    assert(ring->committed == ring->published_copy);
    wanted = release_target(ring, len);
    if (wanted == NOT_WAITING)
        return false;
    atomic_store(&ring->wanted, wanted);
    if (atomic_load(&ring->released) < wanted)
        return true;
    atomic_store_explicit(&ring->wanted, NOT_WAITING, memory_order_relaxed);
    return false;
}

bool ring_trim(struct ring *ring)
{
    uint64_t page = (uint64_t)sysconf(_SC_PAGESIZE);
    uint64_t kept;

    ring->reserved_size = 0;
    restart_if_empty(ring);
    note_use(ring);
    kept = (ring->used_bytes + page - 1) / page * page;
    ring->used_bytes = 0;
    if (kept < ring->resident_bytes / 2) {
        madvise(ring->memory + kept, ring->capacity - kept, MADV_DONTNEED);
        ring->resident_bytes = kept;
    } else if (kept > ring->resident_bytes) {
        ring->resident_bytes = kept;
    }
    return ring->resident_bytes > 0;
}

struct bytes ring_peek(struct ring *ring)
{
    ring_header *header;

    if (ring->read == ring->published_seen) {
        ring->published_seen = atomic_load_explicit(&ring->published, memory_order_acquire);
        if (ring->read == ring->published_seen)
            return (struct bytes){0};
        ring->origin_seen = ring->origin;
    }
    header = header_at(ring, ring->read - ring->origin_seen);
    if (*header == SKIP) {
        ring->read += bytes_to_end(ring, ring->read - ring->origin_seen);
        header = header_at(ring, 0);
    }
    ring->peeked_end = ring->read + record_size((uint32_t)*header);
    ring->peeked_weight = (uint32_t)(*header >> 32);
    assert(ring->peeked_end <= ring->published_seen);
    return bytes_of((char *)(header + 1), (uint32_t)*header);
}

void ring_pop(struct ring *ring)
{
    assert(ring->peeked_end > ring->read);
    ring->read = ring->peeked_end;
    ring->read_records += ring->peeked_weight;
    ring->peeked_end = 0;
}

bool ring_release(struct ring *ring)
{
    uint64_t wanted;

    if (ring->read == ring->released_copy)
        return false;
    ring->released_copy = ring->read;
    atomic_store_explicit(&ring->released_records, ring->read_records, memory_order_relaxed);
    atomic_store(&ring->released, ring->read);
    wanted = atomic_load(&ring->wanted);
    if (wanted == NOT_WAITING || ring->read < wanted)
        return false;
    return atomic_exchange(&ring->wanted, NOT_WAITING) != NOT_WAITING;
}

bool ring_has_more(const struct ring *ring)
{
    return ring->read != atomic_load(&ring->published);
}

/* A writer that has just seen the bit does not set it, but has published before. So look once more. */
void ring_set_idle(struct ring *ring)
{
    atomic_fetch_and(&ring->bell->active, ~ring->bit);
    if (ring_has_more(ring))
        atomic_fetch_or(&ring->bell->active, ring->bit);
}

void ring_check(const struct ring *ring)
{
    uint64_t published = atomic_load(&ring->published);
    uint64_t released = atomic_load(&ring->released);
    uint64_t at = ring->read;

    assert(released <= ring->read && ring->read <= published);
    assert(published <= ring->committed && ring->committed - released <= ring->capacity);
    assert(ring->released_copy == released && ring->published_copy == published);
    assert(ring->released_seen <= released && ring->published_seen <= published);
    assert(ring->origin == ring->origin_copy && ring->origin <= released);
    assert(ring->committed % RING_ALIGN == 0 && ring->read % RING_ALIGN == 0);
    while (at < ring->committed) {
        bool is_visible = at < published;
        ring_header header = *header_at(ring, at - ring->origin);

        if (header == SKIP) {
            at += bytes_to_end(ring, at - ring->origin);
            header = *header_at(ring, 0);
        }
        assert((uint32_t)header <= ring_record_max(ring));
        at += record_size((uint32_t)header);
        assert(!is_visible || at <= published);
    }
    assert(at == ring->committed);
}
