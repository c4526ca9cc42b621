#include "lookupd/discovery/dns/names.h"

#include "lookupd/discovery/directory/instances.h"
#include "lookupd/registry/members/registry.h"

#define LABELS_MAX 16

static const char hex_digits[] = "0123456789abcdef";

/* Names are read from the right. */
struct labels {
    struct bytes items[LABELS_MAX];
    size_t count;
};

static bool take_word(struct labels *labels, const char *word)
{
    if (labels->count == 0 || !bytes_equal_nocase(labels->items[labels->count - 1], word))
        return false;
    labels->count--;
    return true;
}

/* Empty if there is none. */
static struct bytes take_label(struct labels *labels)
{
    return labels->count == 0 ? bytes_of("", 0) : labels->items[--labels->count];
}

/* Empty if the account is not served. A name counts only if exactly one of the served accounts has it. */
static struct bytes find_account(const struct registry *registry, const char *accounts,
                                 struct bytes wanted)
{
    struct bytes account;
    struct bytes named = bytes_of("", 0);
    unsigned count = 0;

    for (struct bytes rest = bytes_of_str(accounts); bytes_take_word(&rest, &account);) {
        if (account.len == wanted.len && strncasecmp(account.data, wanted.data, wanted.len) == 0)
            return account;
        if (registry->options->trusts_account_names &&
            bytes_equal_nocase(wanted, account_names_get(registry, account))) {
            named = account;
            count++;
        }
    }
    return count == 1 ? named : bytes_of("", 0);
}

static bool is_learning_names(const struct registry *registry)
{
    return registry->options->trusts_account_names &&
           (!directory_of(registry)->is_known || directory_of(registry)->is_partial ||
            registry->account_names.due.oldest != NULL);
}

static enum dns_name_kind read_address(struct labels *labels, struct dns_name *name)
{
    struct bytes hex = take_label(labels);

    if (hex.len == 0)
        return DNS_NAME_BRANCH;
    if (labels->count > 0 || (hex.len != 8 && hex.len != 32))
        return DNS_NAME_UNKNOWN;
    for (size_t i = 0; i < hex.len; i++) {
        int digit = bytes_hex_digit(hex.data[i]);

        if (digit < 0)
            return DNS_NAME_UNKNOWN;
        name->ip[i / 2] = (char)((unsigned char)name->ip[i / 2] << 4 | digit);
    }
    name->ip_len = hex.len / 2;
    return DNS_NAME_ADDRESS;
}

void dns_name_put_address(struct buffer *out, struct bytes ip)
{
    char label[1 + 2 * 16] = {(char)(2 * ip.len)};

    for (size_t i = 0; i < ip.len; i++) {
        label[1 + 2 * i] = hex_digits[(unsigned char)ip.data[i] >> 4];
        label[2 + 2 * i] = hex_digits[ip.data[i] & 0xf];
    }
    buffer_put(out, bytes_of(label, 1 + 2 * ip.len));
    buffer_put_str(out, "\004addr");
}

/* Reads the labels before "service". */
static enum dns_name_kind read_service(struct labels *labels, struct dns_name *name)
{
    struct bytes last = take_label(labels);
    struct bytes first = labels->count == 1 ? labels->items[0] : bytes_of("", 0);
    struct buffer tag = buffer_over(name->tag, sizeof name->tag - 1);

    if (name->account.len == 0)
        return DNS_NAME_UNKNOWN;
    if (last.len == 0)
        return DNS_NAME_BRANCH;
    name->service = last;
    if (bytes_skip(&last, "_") && bytes_skip(&first, "_")) {
        name->is_srv_form = true;
        name->service = first;
        labels->items[0] = bytes_equal_nocase(last, "tcp") ? bytes_of("", 0) : last;
    }
    for (size_t i = 0; i < labels->count; i++) {
        buffer_put_str(&tag, i > 0 ? "." : "");
        buffer_put(&tag, labels->items[i]);
    }
    if (strlen(name->tag) != tag.len)
        return DNS_NAME_UNKNOWN;
    return name->service.len == 0 ? DNS_NAME_UNKNOWN : DNS_NAME_SERVICE;
}

static enum dns_name_kind read_labels(struct labels *labels, const struct registry *registry,
                                      const char *accounts, struct dns_name *name)
{
    bool has_account;

    if (labels->count == 0)
        return DNS_NAME_DOMAIN;
    if (take_word(labels, "addr"))
        return read_address(labels, name);
    has_account = take_word(labels, "account");
    if (labels->count == 0)
        return DNS_NAME_BRANCH;
    name->account =
        find_account(registry, accounts,
                     has_account ? take_label(labels) : bytes_of_str(REGISTRY_GLOBAL_ACCOUNT));
    if (has_account && name->account.len == 0)
        return is_learning_names(registry) ? DNS_NAME_TOO_EARLY : DNS_NAME_UNKNOWN;
    if (take_word(labels, "zone"))
        name->zone = take_label(labels);
    take_word(labels, registry->options->datacenter);
    if (labels->count == 0)
        return DNS_NAME_BRANCH;
    if (take_word(labels, "service"))
        return read_service(labels, name);
    return !has_account && take_word(labels, "nodes") && labels->count == 0 ? DNS_NAME_NODES
                                                                            : DNS_NAME_UNKNOWN;
}

struct dns_name dns_name_read(struct bytes labels, const struct registry *registry,
                              const char *accounts)
{
    struct dns_name name = {.kind = DNS_NAME_UNKNOWN};
    struct labels split = {.count = 0};

    while (labels.len > 0) {
        size_t len = (unsigned char)labels.data[0];

        if (split.count == LABELS_MAX)
            return name;
        split.items[split.count++] = bytes_of(labels.data + 1, len);
        labels = bytes_after(labels, 1 + len);
    }
    name.kind = read_labels(&split, registry, accounts, &name);
    return name;
}
