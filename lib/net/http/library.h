/* http_library: one interface to the two libraries that can parse HTTP/1.x for natter.
 *
 * CMake chooses llhttp 9 if it is installed, and then defines NATTER_LLHTTP. Otherwise natter uses llhttp's predecessor
 * http-parser, which has had no maintainer since 2020. parse.c reads requests through this header, and get.c responses.
 *
 * Both libraries have the same names for their callbacks, for the fields of a parser (data, method, flags, status_code
 * and so on), and for constants such as HPE_OK and F_CHUNKED. Callers use those directly. This header covers the rest:
 *
 *   http_library_init()         Prepares a parser for HTTP_REQUEST or HTTP_RESPONSE. Set its <data> afterwards.
 *   http_library_run()          Parses the struct bytes <in>, calls the callbacks, and returns how many bytes it used.
 *                               Do not call it after an error or during a pause. <in> must not be empty, except
 *                               as HTTP_LIBRARY_HEAD_BYTES_LEFT requires.
 *   http_library_error()        HPE_OK, HPE_PAUSED, or the reason why the parser has stopped.
 *   http_library_pause()        A callback without data returns this value to make http_library_run() return.
 *   http_library_resume()       Ends such a pause.
 *   http_library_finish()       Reports the end of the connection, which completes a response that has no length.
 *   http_library_keeps_alive()  Whether the head allows another request on the connection.
 *
 * HTTP_LIBRARY_HEAD_BYTES_LEFT is the number of bytes of the head that are still unused after a pause in
 * on_headers_complete: http-parser stops before the last LF, and llhttp after it. Resume the parser and run it on that
 * many bytes, even if they are none. Only then does it complete a request that has no body.
 *
 * Pass the same static <callbacks> to all calls: llhttp takes them at the start, and http-parser with each input.
 *
 * Threads  One at a time for each parser.
 * Memory   Allocates nothing. */
#ifndef NATTER_LIB_NET_HTTP_LIBRARY_H
#define NATTER_LIB_NET_HTTP_LIBRARY_H

/* The libraries' headers define some names that our http/message.h has too: rename those of the library. */
#define http_method library_method
#define HTTP_GET LIBRARY_GET
#define HTTP_HEAD LIBRARY_HEAD
#define HTTP_POST LIBRARY_POST
#define HTTP_PUT LIBRARY_PUT
#define HTTP_DELETE LIBRARY_DELETE
#define HTTP_OPTIONS LIBRARY_OPTIONS

#ifdef NATTER_LLHTTP
#include <llhttp.h>

typedef llhttp_t http_library_parser;
typedef llhttp_settings_t http_library_callbacks;

#define HTTP_LIBRARY_NAME "llhttp"
#define HTTP_LIBRARY_VERSION                                                                       \
    (LLHTTP_VERSION_MAJOR << 16 | LLHTTP_VERSION_MINOR << 8 | LLHTTP_VERSION_PATCH)
#define HTTP_LIBRARY_HEAD_BYTES_LEFT 0
#define HPE_HEADER_OVERFLOW (-1) /* never occurs: llhttp leaves all limits to its caller */

/* A lenient version lets "HTTP/3.0" through, so that parse.c can answer 505. All other checks stay strict. */
#define http_library_init(parser, type, callbacks)                                                 \
    (llhttp_init(parser, type, callbacks), llhttp_set_lenient_version(parser, 1))
#define http_library_run(parser, callbacks, in)                                                    \
    (llhttp_execute(parser, (in).data, (in).len) == HPE_OK                                         \
         ? (in).len                                                                                \
         : (size_t)(llhttp_get_error_pos(parser) - (in).data))
#define http_library_error(parser) ((int)llhttp_get_errno(parser))
#define http_library_pause(parser) ((void)(parser), HPE_PAUSED)
#define http_library_resume(parser) llhttp_resume(parser)
#define http_library_finish(parser, callbacks) llhttp_finish(parser)
#define http_library_keeps_alive(parser) (llhttp_should_keep_alive(parser) != 0)

#else
#include <http_parser.h>

typedef http_parser http_library_parser;
typedef http_parser_settings http_library_callbacks;

#define HTTP_LIBRARY_NAME "http-parser"
#define HTTP_LIBRARY_VERSION http_parser_version()
#define HTTP_LIBRARY_HEAD_BYTES_LEFT 1

#define http_library_init(parser, type, callbacks) http_parser_init(parser, type)
#define http_library_run(parser, callbacks, in)                                                    \
    http_parser_execute(parser, callbacks, (in).data, (in).len)
#define http_library_error(parser) ((int)HTTP_PARSER_ERRNO(parser))
#define http_library_pause(parser) (http_parser_pause(parser, 1), 0)
#define http_library_resume(parser) http_parser_pause(parser, 0)
#define http_library_finish(parser, callbacks) http_parser_execute(parser, callbacks, "", 0)
#define http_library_keeps_alive(parser) (http_should_keep_alive(parser) != 0)
#endif

#undef http_method
#undef HTTP_GET
#undef HTTP_HEAD
#undef HTTP_POST
#undef HTTP_PUT
#undef HTTP_DELETE
#undef HTTP_OPTIONS

#endif
