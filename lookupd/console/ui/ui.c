#include "lookupd/console/ui/ui.h"

#include "lookupd/console/ui/ui_files.h"

#define DIR "/ui/"
#define FIRST_FILE "index.html"

static const struct ui_file *find_file(struct bytes name)
{
    if (name.len == 0)
        name = bytes_of_str(FIRST_FILE);
    for (size_t i = 0; i < ui_file_count; i++) {
        if (bytes_equal_str(name, ui_files[i].name))
            return &ui_files[i];
    }
    return NULL;
}

/* Browsers send back the ETag of the file that they have, exactly as it was. */
static bool has_file(const struct http_request *request, const struct ui_file *file)
{
    struct bytes etag;

    return http_request_header(request, "If-None-Match", &etag) &&
           bytes_equal_str(etag, file->etag);
}

static void answer_with_text(struct http_answer *answer, int status, const char *text)
{
    answer->status = status;
    answer->content_type = "text/plain";
    answer->body = bytes_of_str(text);
}

static void answer_with_file(struct http_answer *answer, const struct http_request *request,
                             const struct ui_file *file)
{
    answer->fields = file->fields;
    if (has_file(request, file)) {
        answer->status = 304;
        return;
    }
    answer->status = 200;
    answer->content_type = file->content_type;
    answer->body = bytes_of((const char *)file->data, file->len);
}

bool ui_find_answer(const struct http_request *request, struct http_answer *answer)
{
    struct bytes name = request->path;
    bool is_outside = bytes_equal_str(request->path, "/") || bytes_equal_str(request->path, "/ui");
    const struct ui_file *file;

    if (!is_outside && !bytes_skip(&name, DIR))
        return false;
    *answer = (struct http_answer){0};
    if (request->method != HTTP_GET && request->method != HTTP_HEAD) {
        answer_with_text(answer, 405, "only GET and HEAD\n");
        answer->allow = "GET, HEAD";
    } else if (is_outside) {
        /* A relative path, as a proxy may serve the daemon under a path prefix. */
        answer->status = 303;
        answer->fields = "Location: ui/\r\n";
    } else if ((file = find_file(name)) != NULL) {
        answer_with_file(answer, request, file);
    } else {
        answer_with_text(answer, 404, "not found\n");
    }
    return true;
}
