#include "node/auth/token_keys.h"

#include "lib/base/text.h"
#include "lib/base/text_file.h"

enum jwt_result token_keys_verify(struct token_keys *keys, const struct jwt *jwt, uint64_t *signer)
{
    struct jwt_keys *current = jwt_keys_take(&keys->current);
    enum jwt_result result = jwt_keys_find_signer(current, jwt, signer);

    jwt_keys_unref(current);
    return result;
}

bool token_keys_have_withdrawn(const struct token_keys *keys, uint64_t signer,
                               uint64_t expires_wall_ns)
{
    struct jwt_keys *current = jwt_keys_take(&keys->current);
    bool is_missing = current != nullptr && !jwt_keys_have(current, signer);

    jwt_keys_unref(current);
    return is_missing && keys->replaced_wall_ns < expires_wall_ns;
}

void token_keys_replace(struct token_keys *keys, struct jwt_keys *fresh, uint64_t wall_ns)
{
    if (fresh == nullptr)
        return;
    /* After a reload, users of the former configuration may be waiting for the first keys. */
    keys->may_have_lost_keys |=
        keys->current == nullptr ? keys->url != nullptr : !jwt_keys_have_all(fresh, keys->current);
    keys->replaced_wall_ns = wall_ns;
    jwt_keys_replace(&keys->current, fresh);
}

const char *token_keys_load(struct token_keys *keys, uint64_t wall_ns)
{
    const char *reason;

    token_keys_replace(keys, jwt_keys_read_file(keys->format, keys->file, &reason), wall_ns);
    return reason;
}

void token_keys_free(struct token_keys *first)
{
    for (; first != NULL; first = first->next)
        jwt_keys_unref(first->current);
}

struct bytes token_keys_read_own_token(const struct token_keys *keys, char *room)
{
    const char *reason;
    TEXT_FILE_AUTO char *text =
        keys->token_file == NULL
            ? NULL
            : text_file_read(keys->token_file, JWT_BYTES_MAX, TEXT_FILE_REGULAR, &reason);
    struct bytes rest = bytes_of_str(text != NULL ? text : "");
    struct bytes token = text_take_line(&rest);

    return bytes_of_str(bytes_is_word(token) && text_copy(token, room, JWT_BYTES_MAX) ? room : "");
}
