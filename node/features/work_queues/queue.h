/* queue: the structures and functions that the files of this directory share. README.md defines the terms.
 *
 * Ownership  An account owns its queues. A queue owns its jobs, workers and nodes.
 * Threads    The home shard. Fields marked "locked" are changed while the account is locked for writing, and any
 *            shard reads them under that lock. */
#ifndef NATTER_NODE_FEATURES_WORK_QUEUES_QUEUE_H
#define NATTER_NODE_FEATURES_WORK_QUEUES_QUEUE_H

#include "lib/base/random.h"
#include "lib/base/table.h"
#include "lib/nats/message_trace.h"
#include "node/broker/api/tenants.h"
#include "node/features/work_queues/work_queues.h"

/* The flags of a job. They cross routes. */
enum {
    /* Its publisher's node or a former owner has accepted it, so the job may exceed max_pending. */
    JOB_CONFIRMED = 1,
    JOB_REROUTED = 2,  /* a member without credit did not take it; only a worker gets it now */
    JOB_HAS_INBOX = 4, /* the node that has sent it knows a subscriber of its reply subject */
    JOB_EXPORTED = 8   /* see job_leave_to_exporter() */
};

/* A client of this node, or another node, that waits until the owner has a job. */
struct job_sender {
    uint64_t id;       /* the client's cid, or the node's number for the receipt; 0: nobody waits */
    uint64_t link_cid; /* 0: it is a client */
    uint64_t retry_key; /* of a client's job, or 0 */
    unsigned shard;     /* of the client */
    bool only_waits;    /* the client has had its verdict, and learns no other */
};

struct job {
    struct job *older;
    struct job *newer;
    struct message_trace *trace; /* until the queue is next served; usually NULL */
    struct job_worker *worker;   /* NULL unless the job is in flight */
    /* When the job reached the first node that has the rule. The queue is sorted by this time. */
    uint64_t arrived_ns;
    uint64_t sent_ns;     /* when the job was given to its worker */
    uint64_t ttl_ns;      /* the time to live, from JOB_TTL_HEADER; UINT64_MAX: none */
    uint64_t unwanted_ns; /* since when its inbox has no subscriber; 0: it has one */
    uint64_t worker_id;   /* arriving: the worker that the owner has chosen */
    uint64_t digest;      /* in flight: the hash of its reply subject */
    union {
        struct { /* in flight: a ring of the jobs with this digest */
            struct job *next_alike;
            struct job *previous_alike;
        };
        struct { /* waiting: the list of its tenant */
            struct job *earlier_of_tenant;
            struct job *later_of_tenant;
        };
    };
    struct queue_tenant *tenant; /* NULL without tenants or memory, and if <is_abandoned> */
    struct job_sender sender;
    /* The remote workers that may not take this job or cannot reply, as a set of their <bit> numbers. */
    uint64_t refused;
    uint64_t publisher; /* its queue_owner_client_tag() if it has "echo: false"; otherwise 0 */
    uint32_t serial;    /* in flight: tells it from the others in that ring */
    uint32_t subject_len;
    uint32_t reply_len;
    uint32_t header_len;
    uint32_t size;  /* headers and payload; a large job drops them when its flight begins */
    bool is_marked; /* it may be the <cursor> of a worker */
    /* In flight: its worker has disconnected, but may still run it. It counts as lost already. */
    bool is_abandoned;
    uint8_t flags;
    uint8_t loss; /* in queue->failed: the reason, an enum loss */
    /* Arriving: the bit to set in <refused> if the chosen worker may not receive the job. */
    uint8_t worker_bit;
    char text[]; /* subject, the requester's reply subject, headers, payload */
};

struct receipt_list {
    struct receipt *oldest;
    struct receipt *newest;
};

struct job_list {
    struct job *oldest;
    struct job *newest;
};

/* A tenant that has jobs in a queue, or is full. fairness.c explains the terms. */
struct queue_tenant {
    struct timer full;  /* first; set while it is full, with <bytes> in place of a time */
    struct job *oldest; /* of its waiting jobs; without any, it is not in the line */
    struct job *newest;
    struct job *inserted;   /* as in struct work_queue */
    struct timer place;     /* in the line: see take_place() */
    uint64_t in_flight;     /* at the owner, also at other nodes */
    uint64_t job_count;     /* that point to it */
    uint64_t bytes;         /* of its waiting jobs */
    uint64_t excess_bytes;  /* of these, beyond half of max_pending */
    uint64_t checked_bytes; /* at the last fairness_limit() */
    struct tenant_usage *usage;
    struct queue_tenant *next_changed;
    uint32_t hash;
    bool is_changed;
    uint8_t len;
    char name[];
};

/* The tenants of a queue. */
struct fairness {
    uint64_t rules_digest; /* 0: the account has no tenants */
    struct table tenants;  /* by name */
    struct table full;     /* locked */
    struct timers full_by_bytes;
    struct queue_tenant *changed;
    struct timers line;
    uint64_t last_turn;
    uint64_t excess_bytes; /* of all tenants */
};

/* A client with workers in the account's queues. */
struct worker_client {
    uint64_t link_cid; /* of the route to its node; 0: it is on this node */
    uint64_t cid;
    struct job_worker *workers; /* linked by <next_sibling> */
    uint64_t load;              /* the sum for its workers */
    uint64_t in_flight;         /* the sum for its workers */
    bool is_pinged;             /* it gets no job until it has answered our PING */
    /* An upper bound for the bytes of jobs that the client has not read yet. */
    uint64_t unread_bytes;
    uint64_t largest_job_bytes;
    /* If this is not 0, the client must reconnect ("move"). The node closes it once it has no job in flight, and gives
     * it no new job after this time. */
    uint64_t last_job_ns;
    /* When to close the client. Until then it gets no job, and is in the account's list <moving>. 0: not planned. */
    uint64_t close_ns;
    struct worker_client *older;
    struct worker_client *newer;
};

/* A subscription of a client of this node, or one that another node has given credit for. */
struct job_worker {
    struct work_queue *queue;
    struct worker_client *client; /* from worker_enlist() on */
    struct job_worker *next_sibling;
    struct job_worker **sibling_back;
    uint64_t load;                   /* its jobs, also on another node; one more if <is_late> */
    bool is_late;                    /* its last job has timed out, and may still run */
    struct subscription *sub;        /* locked; NULL: it has ended, or is on another node */
    struct job_worker *next_changed; /* locked */
    bool is_changed;                 /* locked: it is in queue->changed */
    struct job_worker *next;         /* in queue->workers */
    struct job_worker **back;        /* NULL: it is not in that list */
    struct job_worker *older;        /* in queue->ready */
    struct job_worker *newer;
    bool is_ready;
    /* The worker accepts no job up to this one, so its search begins behind it. NULL: search from the start. */
    struct job *cursor;
    /* Names the worker in CREDIT, LEFT and jobs on routes. 0: the owner does not know the worker yet. */
    uint64_t id;
    uint64_t taken; /* jobs that the owner has sent for that id */

    struct queue_node *node; /* NULL: it is on this node */
    /* Of a remote worker: its credit, as a running total. Its room is <total> minus <taken>. */
    uint64_t total;
    unsigned bit; /* of a remote worker: its bit in job.refused */
    struct {      /* of a remote worker, with tenants: see fairness.c */
        struct remote_job *oldest;
        struct remote_job *newest;
        uint64_t count;
    } remote_jobs;

    uint64_t cid;
    uint64_t tag; /* queue_owner_client_tag() of its client, from worker_enlist() on */
    unsigned shard;
    uint32_t in_flight;
    uint32_t user;      /* a hash of the name and origin of its user; 0: it has none */
    bool is_restricted; /* its user has permissions */
    bool is_stopped;    /* its client is closing */
    struct bytes pattern;
    struct bytes sid;
    char text[];
};

struct worker_list {
    struct job_worker *oldest;
    struct job_worker *newest;
};

/* Only nodes with the highest rank in the cluster are candidates for the owner. */
enum queue_rank { RANK_STOPPING, RANK_DRAINING, RANK_UNREADY, RANK_READY };

/* Another node with the same rule. */
struct queue_node {
    struct queue_node *next; /* locked */
    uint64_t cid;            /* of its route */
    /* breaks ties between nodes of equal rank: see score_of() */
    uint64_t score;
    /* enum queue_rank */
    uint64_t rank;
    /* NODE_ANNOUNCES and the other flags of that node's last NODE line. */
    uint64_t flags;
    /* Locked: that node's interest in the group comes from its queue. This stays set a little longer than the flag in
     * its NODE line: see settle_node(). */
    bool announces;
    uint64_t last_stamp;      /* <arrived_ns> of the last job from that node, on its clock */
    uint64_t last_arrived_ns; /* the same time on this node's clock */
    uint64_t unconfirmed; /* jobs sent to that node, which it has not yet acknowledged with GOT */
    uint64_t unconfirmed_bytes; /* of these; an estimate if they differ in size */
    uint64_t got;        /* jobs received from that node, which we have not yet acknowledged */
    uint64_t used_bytes; /* of the queue there, from its last GOT line; 0 without tenants */
    uint64_t report_ns;  /* when to send GOT for these */
    uint64_t peers;      /* from its last PEERS line */
    uint64_t told_peers; /* what it knows of ours */
};

struct work_queue {
    struct intake intake; /* first; closed if <is_removed> */
    struct work_account *owned_by;
    struct work_queue *next;     /* locked */
    struct work_queue_rule rule; /* its strings are in <names> */
    char names[3][WORK_QUEUE_NAME_MAX + 1];
    /* Locked: a reload has removed the rule. The queue stays until its last job has ended. */
    bool is_removed;
    /* A reload has removed the rule, but it still applies until this time: see must_keep(). Otherwise 0. */
    uint64_t retire_ns;
    _Atomic bool is_dirty;
    uint64_t due_ns;
    struct work_queue_stats stats;
    uint64_t last_loss_ns;
    uint64_t doubt_until_ns; /* until then, stats.perhaps_lost is a problem */

    struct fairness fairness;
    struct job_list waiting;
    struct job_list arriving;       /* from other nodes: see queue_owner_hand_over() */
    uint64_t inbox_fence;           /* that the oldest of these waits for; 0: none */
    struct job_list flying;         /* the jobs in flight, sorted by <sent_ns> */
    struct job_list failed;         /* lost jobs whose loss could not be published yet */
    struct job *inserted;           /* where the last job was inserted out of order, or NULL */
    uint64_t last_arrived_ns;       /* of the last new job; each has a time of its own */
    struct receipt_list duplicates; /* until the queue is next served: see receipts.c */
    /* Since when jobs have waited without any worker; UINT64_MAX if none do. */
    uint64_t unserved_since_ns;
    struct job *reviewed; /* the next job of the current review, or NULL */
    uint64_t review_ns;   /* when the next review begins */
    /* Until then the queue counts as moving, because a job has recently left it. */
    uint64_t advancing_until_ns;
    /* The moving average of the time that this node's workers need for a job. */
    uint64_t usual_work_ns;
    uint64_t bytes_max;  /* max_pending, or less while the node's memory is full */
    uint64_t kept_bytes; /* after the last jobs_limit() */
    /* Running totals of the jobs of this node's clients: see admission.c. */
    _Atomic uint64_t admitted_bytes;
    uint64_t arrived_bytes; /* at the home shard */
    _Atomic uint64_t granted_bytes;
    _Atomic bool slows_publishers;
    int pressure; /* at the owner: NODE_SLOWS and NODE_IS_FULL, for the other nodes */
    /* Why the jobs of this node's clients are refused, or LOSS_NONE. */
    _Atomic enum loss refusal;
    _Atomic bool is_owned_elsewhere; /* so a confirmation needs a receipt */
    uint32_t awaited_count;          /* waiting jobs with a sender */
    uint32_t traced_count;           /* jobs with a trace */
    bool has_marks;                  /* a worker may have a cursor */
    bool has_refusals;               /* a job may have <refused> */

    struct table by_sub; /* locked: the workers of this node */
    /* Locked: the local workers that workers_take_changes() must enlist, update or dismiss. */
    _Atomic(struct job_worker *) changed;
    struct table by_id;
    struct job_worker *workers;
    struct worker_list ready; /* they may have room, or credit to tell the owner */
    bool has_workers;         /* locked: on any node */

    struct queue_node *nodes; /* locked */
    struct queue_node *owner; /* NULL: this node */
    /* Stands for all nodes that send jobs without sharing the queue, to keep these jobs in order. */
    struct queue_node unshared;
    /* The state last sent in NODE lines, as rank * NODE_FLAGS + flags. -1: the queue is not shared. */
    int told;
    bool announces; /* this node sends interest in the group to other servers */
    /* Until then job_offer() does nothing, since the queue of another node might be mistaken for a plain member. */
    uint64_t settled_ns;
    uint64_t broken_link_ns; /* from when has_broken_link() holds; 0: no node has more peers */
    uint64_t withdraw_ns;    /* when to stop announcing the group; 0: not planned */
};

/* The module's state in the node. Any shard may use the atomic members. */
struct work_node {
    struct work_account *first; /* the accounts that have had a rule */
    _Atomic bool has_work;      /* for the end of the home shard's turn */
    uint64_t due_ns;
    uint64_t stopping_since_ns; /* only with <is_stopping> */
    unsigned rank;              /* of this node, at the end of the last turn */
    bool moves_workers;         /* the node drains, and closes each worker that is idle */
    bool is_finishing;          /* its workers get no more jobs */
    /* Jobs or receipts have been written to a route since the last call of drain_queues(). */
    bool has_sent_jobs;
    bool is_stopping;                               /* it lets no job wait */
    bool (*_Atomic close_client)(struct client *c); /* see finish_client() in struct module */
    char problem[384];
};

#define REPLY_FILTER_SIZE 512

/* The module's state in an account. Variables of this type are called <all>, for all queues of the account. */
struct work_account {
    struct work_account *next;
    struct work_account **back;
    struct account *account;
    struct account_lock *lock;
    struct shard *home;
    struct work_node *node;
    struct work_queue *queues; /* locked */
    struct table flying;       /* the oldest job with each digest */
    struct table clients;
    struct {
        struct worker_client *oldest;
        struct worker_client *newest;
    } moving;
    struct receipt_list receipts;
    struct receipt_list inquiries; /* see receipts.c */
    struct table receipts_by_id;
    bool has_link_changed; /* since receipts_expire() */
    struct {
        struct retry *oldest;
        struct retry *newest;
    } retries; /* locked, like the next two: see retries.c */
    struct table retries_by_key;
    uint64_t lacks_retries_until_ns;
    _Atomic uint64_t retries_due_ns; /* when the oldest expires; 0: there is none */
    /* A counting filter: the number of jobs in flight for each digest modulo REPLY_FILTER_SIZE. If the counter for a
     * subject is 0, any shard knows that a message to it is no response, and need not ask the home shard. */
    _Atomic uint32_t reply_filter[REPLY_FILTER_SIZE];
    uint64_t digest_seed;
    uint32_t last_serial;
    uint64_t last_id; /* of a worker or a receipt */
    /* Generates reply subjects. Workers see those, so the shard's own generator would reveal its state. */
    struct random random;
    uint64_t bytes;   /* of all jobs */
    uint64_t charged; /* to the shard; freed jobs count until the turn ends */
};

/* --- work_queues.c ---------------------------------------------------------------------------- */

static inline struct work_account *work_account_of(struct account *account)
{
    return account_view(account).states[work_queues_slot];
}

static inline uint64_t queue_now_ns(const struct work_queue *q)
{
    return shard_view(q->intake.home).now_ns;
}

/* Returns the table hash of an id that is unique within one node. <link_cid> is the route to that node, or 0 for this
 * node. */
static inline uint32_t queue_hash(uint64_t number, uint64_t link_cid)
{
    return bytes_hash_number(number + (link_cid << 32));
}

/* Makes the home shard serve the queue at the end of its turn. Any shard may call it. */
void queue_mark_dirty(struct work_queue *q);

/* Makes the home shard serve the queue at <due_ns> or earlier. Serving clears the deadline, so a caller that still
 * needs it must set it again each time. */
void queue_wake_at(struct work_queue *q, uint64_t due_ns);

/* Counts one unit of work. Returns false if the step's budget is used up. The queue is then marked dirty, so the caller
 * can stop and continue later. */
bool queue_has_time(struct work_queue *q);

/* Returns the queue whose pattern <fits> the subject, or NULL. Other shards lock the account first. */
struct work_queue *queue_find(struct account *account, struct bytes subject, struct bytes group,
                              bool (*fits)(struct bytes pattern, struct bytes subject));

/* --- jobs.c ----------------------------------------------------------------------------------- */

#define SMALL_JOB_BYTES ((size_t)256) /* a smaller job counts as this much */

/* Returns the bytes with which a message counts towards max_pending. */
size_t job_bytes_of(const struct event *e);

/* Returns a copy of the message, which is in no list. When out of memory, counts the loss and returns NULL. */
struct job *job_new(struct work_queue *q, const struct event *e, uint64_t arrived_ns);
void job_free(struct work_queue *q, struct job *job);
struct event job_event(const struct job *job);

static inline uint64_t job_age_ns(const struct job *job, uint64_t now_ns)
{
    return now_ns > job->arrived_ns ? now_ns - job->arrived_ns : 0;
}

/* job_new() for a copy of <job> that has the headers and payload of <content>. */
struct job *job_copy(struct work_queue *q, const struct job *job, const struct event *content);

/* Adds a job to the waiting ones by its age, and takes it out again. */
void job_insert(struct work_queue *q, struct job *job);
void job_unlink(struct work_queue *q, struct job *job);

/* Only counts a lost job, and publishes nothing. */
struct lost job_count_loss(struct work_queue *q, enum loss reason, struct bytes subject);

/* Returns the time at which max_wait ends for a waiting job. */
static inline uint64_t job_expiry_ns(const struct work_queue *q, const struct job *job)
{
    return job->arrived_ns + (uint64_t)q->rule.max_wait_ns;
}

/* Counts a message that is in no queue as lost, and tells its requester. This function, job_lose() and job_release()
 * publish, so do not call them while a batch is being delivered. */
void job_refuse(struct shard *home, struct account *account, const struct event *e,
                enum loss reason);

/* Counts a job that is in no list, and that no worker has had, as lost. Tells its requester, publishes its dead letter,
 * and frees it. */
void job_lose(struct work_queue *q, struct job *job, enum loss reason);

/* Delivers a job that has no queue any more to a new queue, or else to the members of its group. Returns why
 * it is lost, or LOSS_NONE. */
enum loss job_release(struct shard *home, struct account *account, struct bytes group,
                      const struct event *e);

/* Lets the job keep <trace>, which may be NULL. */
void job_attach_trace(struct work_queue *q, struct job *job, struct message_trace *trace);

/* Ends the job's trace, if it has one, with a loss or else with the words <outcome> and <name>. */
void job_end_trace(struct work_queue *q, struct job *job, enum loss loss, const char *outcome,
                   const char *name);

/* Ends the traces of the jobs that have to wait. */
void jobs_end_traces(struct work_queue *q);

/* Adds to the trace of a dry run that the queue would keep the job, or else its <refusal>. */
void jobs_trace_dry_run(const struct work_queue *q, struct message_trace *trace, enum loss refusal);

/* Returns a new job that waits, or NULL when out of memory. <no_echo_cid> is its publisher if that is a client of this
 * node with "echo: false", and otherwise 0. */
struct job *job_add(struct work_queue *q, const struct event *e, uint8_t flags,
                    uint64_t no_echo_cid);

/* See on_intake() in struct intake_callbacks. */
bool jobs_take(struct intake *intake, const struct event *e, struct message_trace *trace,
               bool is_rerouted);

/* If the queue has no worker, gives a waiting job to a member without credit, if there is one. */
void job_offer(struct work_queue *q, struct job *job);

/* In operator mode, the importer of a service has the same rules as its exporter, so both get a copy of a job. This
 * frees the importer's copy, and returns true, unless one of its own workers subscribes to it. Otherwise the requester
 * would later be told of its loss. Only the owner knows all workers, so it decides, once. The job has no trace. */
bool job_leave_to_exporter(struct work_queue *q, struct job *job);

/* Walks the waiting jobs about twice per second, over several steps if necessary. Drops those whose time to live has
 * ended or whose requester has left, and calls job_offer() for the others. */
void jobs_review(struct work_queue *q);

/* Sets <bytes_max>, and drops the newest jobs above it that nobody has accepted. Call it when the workers with room
 * have got their jobs. */
void jobs_limit(struct work_queue *q);

/* Answers the senders of the waiting jobs. Call it at the owner, after jobs_limit(). */
void jobs_confirm(struct work_queue *q);

/* Returns the bytes of the waiting jobs that count towards the queue's limit. */
static inline uint64_t jobs_used_bytes(const struct work_queue *q)
{
    return q->stats.bytes - q->fairness.excess_bytes;
}

static inline uint64_t jobs_free_bytes(const struct work_queue *q)
{
    return q->bytes_max > jobs_used_bytes(q) ? q->bytes_max - jobs_used_bytes(q) : 0;
}

/* Whether no further job fits into the limit of the last jobs_limit(). */
bool jobs_are_at_limit(const struct work_queue *q);

/* --- admission.c ------------------------------------------------------------------------------ */

/* See admit() in struct intake_callbacks. */
struct intake_answer admission_decide(struct shard *shard, const struct intake_offer *offer);

/* Queues a job that admission_decide() has accepted, or reports one that it has refused. */
void admission_on_note(struct shard *home, const struct note *note);

/* Tells the shards how much they may still accept. Call it after <refusal> is set. */
void admission_grant(struct work_queue *q);

/* --- fairness.c ------------------------------------------------------------------------------- */

/* Sets the tenant of a new job, which may stay NULL. The next three are only for jobs that have one. */
void fairness_attach(struct work_queue *q, struct job *job);
void fairness_detach(struct work_queue *q, struct job *job);

/* The job begins to wait, or stops. */
void fairness_insert(struct work_queue *q, struct job *job);
void fairness_unlink(struct work_queue *q, struct job *job);

/* Returns the job whose turn it is at the worker. <oldest> is the oldest job that it accepts, and has a tenant. */
struct job *fairness_choose_job(const struct job_worker *w, struct job *oldest);

/* Counts a job in flight at this node if <sign> is 1. The second function takes it back, and tells the owner. */
void fairness_count_flight(struct work_queue *q, struct queue_tenant *t, int sign);
void fairness_end_flight(const struct job *job);

/* At the owner: a remote worker gets a job; it has at most <count> jobs now. */
void fairness_add_remote_job(struct job_worker *w, struct queue_tenant *t);
void fairness_trim_remote_jobs(struct job_worker *w, uint64_t count);

/* Tells a new owner of the jobs that a worker of this node has in flight. */
void fairness_tell_flights(const struct job_worker *w);

/* Gives the waiting jobs their new tenants, if a reload has changed the option. */
void fairness_follow_rules(struct work_queue *q);

/* The part of jobs_limit() for each tenant that has changed. It also frees the unused tenants. */
void fairness_limit(struct work_queue *q);

/* Whether the tenant of <subject> is full. Any shard, while the account is locked. */
bool fairness_is_full(const struct work_queue *q, struct bytes subject);

/* No tenant is full any more. Call it before the owner changes. */
void fairness_forget_full(struct work_queue *q);

/* Handle the lines FULL, RUNS and ENDED. <words> has the name. */
void fairness_on_full(struct work_queue *q, bool is_full, struct bytes words);
void fairness_on_runs(struct job_worker *w, struct bytes words);
void fairness_on_ended(struct job_worker *w, struct bytes words);

/* After all jobs and workers are gone. */
void fairness_free(struct work_queue *q);

/* --- retries.c -------------------------------------------------------------------------------- */

enum retry_state {
    RETRY_NOT_EXPECTED,
    RETRY_EXPECTED, /* the queue has refused this job, or its publisher was told that it is perhaps lost */
    RETRY_UNKNOWN /* the table has overflowed */
};

/* Returns a number that names a message and its queue at all nodes, or 0 if no retry could be recognized. Any shard. */
uint64_t retry_key(const struct intake_offer *offer);

/* Any shard may call these three while the account is locked; the last two need the lock for writing. */
enum retry_state retries_find(const struct work_account *all, uint64_t key, uint64_t now_ns);
void retries_add(struct work_account *all, uint64_t key, uint64_t now_ns, uint64_t lifetime_ns);
void retries_finish(struct work_account *all, uint64_t key, uint64_t now_ns);

/* Call it when the route to a node with the queue has closed, although that node was not stopping. */
void retries_note_lost_node(struct work_queue *q);

/* For a job whose first attempt has entered at a node without a route to this one: whether that node may have failed
 * rather than stopped, and the table does not know the outcome. */
bool retries_is_in_doubt(const struct work_queue *q, uint64_t key);

/* Tells the other nodes of an entry, or with <lifetime_ns> 0 of its removal. */
void retries_announce(struct shard *home, struct account *account, uint64_t key,
                      uint64_t lifetime_ns);
void retries_send_all(struct work_account *all, struct link *link);
void retries_on_line(struct work_account *all, uint64_t key, uint64_t lifetime_ms,
                     struct bytes words);

/* Removes the entries whose ids the store has forgotten. Returns when the next is due, or UINT64_MAX. */
uint64_t retries_expire(struct work_account *all, uint64_t now_ns);
void retries_free(struct work_account *all);

/* --- receipts.c ------------------------------------------------------------------------------- */

/* Tells the sender, if there is one, that its job is taken (LOSS_NONE) or lost. It may write to a route. */
void receipts_answer(struct shard *home, struct account *account, struct job_sender sender,
                     enum loss loss);

/* Calls receipts_answer() for the job's sender, at most once. It does not update <awaited_count>, so first unlink a
 * waiting job, or decrement that counter. */
void job_confirm(struct work_queue *q, struct job *job, enum loss loss);

/* The job was sent on this route with the number <id>. Its sender gets the answer of that node. */
void receipts_expect(struct work_queue *q, struct job *job, uint64_t link_cid, uint64_t id);
void receipts_on_taken(struct work_account *all, uint64_t id, struct bytes words);

/* The sender has published a duplicate of the job <retry_key>. It is answered when the earlier attempt has ended.
 * <is_orphaned>: no route leads to the node of that attempt. */
void receipts_add_duplicate(struct work_queue *q, struct job_sender sender, bool is_orphaned);

/* Asks the other nodes about the new duplicates. Call it after the queue has passed its jobs on. */
void receipts_check_duplicates(struct work_queue *q);

/* Handles AWAIT from the route <link_cid>. False when out of memory. */
bool receipts_on_await(struct work_account *all, uint64_t link_cid, uint64_t id);

/* Gives up the receipts that are late, or whose route has closed, and answers the senders that have waited for older
 * receipts. Returns when the next is due, or UINT64_MAX. */
uint64_t receipts_expire(struct work_account *all, uint64_t now_ns);

/* Frees the receipts without answering their senders. */
void receipts_free(struct receipt_list *list);

/* --- dispatch.c ------------------------------------------------------------------------------- */

/* Gives waiting jobs to the workers with room, and tells the owner of new credit. */
void workers_dispatch(struct work_queue *q);

/* --- workers.c -------------------------------------------------------------------------------- */

/* Returns a worker that is in no list, or NULL when out of memory. Any shard. */
struct job_worker *worker_new(struct work_queue *q, struct bytes pattern, struct bytes sid);

/* worker_enlist() adds the worker to q->workers, and returns false when out of memory. worker_dismiss() removes it. A
 * dismissed worker is freed when its last job has ended, which may be at once. */
bool worker_enlist(struct job_worker *w);
void worker_dismiss(struct job_worker *w);

/* Call it when the worker's room may have changed. */
void worker_wake(struct job_worker *w);
uint64_t worker_room(const struct job_worker *w);

/* Updates the load of the worker and its client, by which dispatch.c compares workers. */
void worker_update_load(struct job_worker *w);

/* Whether any worker has subscribed to the job. A publisher with "echo: false" does not count. */
bool workers_match(const struct work_queue *q, const struct job *job);

/* Whether the worker has subscribed to the job, and may receive it. */
bool worker_accepts(const struct job_worker *w, const struct job *job);

/* Sends a job that is in no list to a worker of this node that accepts it. The job may return to the queue. It
 * expires instead if its response would come too late. */
void worker_hand_over(struct job_worker *w, struct job *job);

/* Frees a job in flight, and returns the worker's room. */
void worker_end_flight(struct job *job);

/* A job of this worker has timed out. Its client has no room until it has answered a PING. */
void worker_ping(struct job_worker *w);

/* Closes the clients that have to move, and have been idle for a moment. Returns when the next is due, or UINT64_MAX.
 * With UINT64_MAX as <now_ns>, only forgets them. */
uint64_t workers_move_clients(struct work_account *all, uint64_t now_ns);

/* Enlists and dismisses the workers that workers_on_member() has noted. */
void workers_take_changes(struct work_queue *q);

/* The part of receipts_answer() for a client of this node. */
void workers_tell_publisher(struct shard *home, struct account *account, struct job_sender sender,
                            enum loss loss);

/* Sends <note> to admission_on_note(). Any shard. */
void workers_send_new_job(struct shard *shard, const struct note *note);

/* See struct module and struct intake_callbacks. */
bool workers_on_member(void *state, struct subscription *sub, bool is_added);
void workers_on_note(struct shard *shard, const struct note *note);
void workers_client_freed(struct client *c);
void workers_finish_client(struct client *c, bool (*close)(struct client *c));
void workers_on_pong(struct client *c);

/* Watches a client's messages for responses. A job ends with a message to its reply subject, or when its worker
 * delegates it by publishing a message with the same reply subject.
 *
 * A client that has had jobs can end only its own. Another client may respond for a worker, for example over a second
 * connection. If that client has permissions, it can end only the jobs of workers with the same user.
 *
 * Returns true if the subject begins with JOB_REPLY_PREFIX. The broker then delivers the message to nobody. */
bool workers_on_publish(struct client *c, const struct event *e);

/* --- queue_owner.c ---------------------------------------------------------------------------- */

enum queue_rank queue_owner_rank(struct shard *home);

/* Returns a number by which all nodes know the client <cid> of <node>, or of this node if that is NULL. Its lowest byte
 * is 0, so that it crosses routes in one number with the flags of a job. */
uint64_t queue_owner_client_tag(const struct work_queue *q, const struct queue_node *node,
                                uint64_t cid);

/* Whether this node has just started and is not ready yet. It may then lack the route for a response, so it gives the
 * owner no credit. The queue is looked at again when that ends. */
bool queue_owner_is_joining(struct work_queue *q);

/* Whether this node is leaving, and has found no new owner for its jobs yet. In operator mode, other nodes have the
 * queue only once they have loaded the account. The flag NODE_SEEKS_OWNER asks them to do so. */
bool queue_owner_is_sought(struct work_queue *q);

/* Chooses the owner, announces or withdraws the group, and tells the other nodes of changes. */
void queue_owner_update(struct work_queue *q);

/* Sets <slows_publishers> and <refusal>, from the state of the queue here or at its owner. Acknowledges the jobs of
 * other nodes once they know that state. */
void queue_owner_set_pressure(struct work_queue *q);

/* Gives the arriving jobs to their workers or to the queue, in order. A job that passes a third node can overtake the
 * subscription for its response, which comes straight from the requester's node. Such a job waits for that. */
void queue_owner_hand_over(struct work_queue *q);

/* Sends AWAIT with the receipt number <id>. False if the node would not answer. */
bool queue_owner_send_await(const struct work_queue *q, const struct queue_node *to, uint64_t id);

/* Sends one of the lines of fairness.c. */
void queue_owner_send_tenant(const struct work_queue *q, const struct queue_node *to,
                             const char *verb, uint64_t number, struct bytes name);

/* Tells the owner the credit of a worker of this node, or that the worker has left. */
void queue_owner_tell_credit(struct job_worker *w);
void queue_owner_forget(struct job_worker *w);

/* Sends a waiting job to another node, for the worker <w> there, or for its queue if that is NULL. False if the job
 * still waits, because the route is busy. The queue then tries again soon. */
bool queue_owner_send(struct work_queue *q, struct queue_node *to, struct job_worker *w,
                      struct job *job);

/* See struct module. Lines about unknown queues are ignored, but their jobs go to the members of the group. */
void queue_owner_link_changed(struct link *link);
enum status queue_owner_on_line(struct link *link, struct bytes words);
enum status queue_owner_on_job(struct link *link, struct account *account,
                               const struct event *message);

#endif
