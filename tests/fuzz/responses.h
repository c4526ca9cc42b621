/* responses: lets libcurl read its responses from a script instead of the network.
 *
 * libcurl connects to a Unix socket of this process. Each connection gets the next step of the script (play.h), and
 * then ends. */
#ifndef NATTER_TESTS_FUZZ_RESPONSES_H
#define NATTER_TESTS_FUZZ_RESPONSES_H

#include "cli/base/loop.h"
#include "cli/query/transfer.h"

#include <assert.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

/* Nobody reads a request, so that and each response must fit into the buffer of a socket. */
constexpr size_t RESPONSES_BYTES_MAX = 16384;

#define RESPONSES_URL "http://localhost/"

static struct bytes responses; /* the rest of the script */
static int listener_fd = -1;
static int server_fd = -1;

/* libcurl calls this when it has connected. */
static int respond(void *, char *, char *, int, int)
{
    struct bytes response = bytes_take_until(&responses, '~');
    bool is_written;

    if (server_fd >= 0)
        close(server_fd);
    server_fd = accept(listener_fd, nullptr, nullptr);
    is_written = server_fd >= 0 &&
                 write(server_fd, response.data, response.len) == (ssize_t)response.len &&
                 shutdown(server_fd, SHUT_WR) == 0;
    assert(is_written);
    return CURL_PREREQFUNC_OK;
}

/* Returns the name of the socket, which the kernel chooses if bind() gets none. */
static const char *listen_once(void)
{
    static struct sockaddr_un address = {.sun_family = AF_UNIX};

    if (listener_fd < 0) {
        struct sockaddr *any = (struct sockaddr *)&address;
        bool is_open;

        listener_fd = socket(AF_UNIX, SOCK_STREAM, 0);
        is_open = listener_fd >= 0 && bind(listener_fd, any, sizeof address.sun_family) == 0 &&
                  listen(listener_fd, 1) == 0 &&
                  getsockname(listener_fd, any, &(socklen_t){sizeof address}) == 0;
        assert(is_open);
    }
    return address.sun_path + 1;
}

static typeof(libcurl.easy_init) real_easy_init;

static CURL *new_scripted_handle(void)
{
    CURL *curl = real_easy_init();

    assert(curl != nullptr);
    libcurl.easy_setopt(curl, CURLOPT_ABSTRACT_UNIX_SOCKET, listen_once());
    libcurl.easy_setopt(curl, CURLOPT_PREREQFUNCTION, respond);
    libcurl.easy_setopt(curl, CURLOPT_FORBID_REUSE, 1L);
    return curl;
}

/* All requests from now on get the steps of this script. */
static void responses_open(struct bytes script)
{
    const char *problem = transfer_load();

    assert(problem == nullptr && script.len <= RESPONSES_BYTES_MAX);
    responses = script;
    if (real_easy_init == nullptr)
        real_easy_init = libcurl.easy_init;
    libcurl.easy_init = new_scripted_handle;
}

#endif
