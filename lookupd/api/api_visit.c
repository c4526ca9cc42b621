/* /publish, /listen and /request: lookupd/visit answers them, because that needs a connection to a node. */
#include "lookupd/api/call.h"
#include "lookupd/api/endpoints.h"

void api_publish(struct api_call *call)
{
    call->reply->status = 202;
    call->reply->visit = API_PUBLISH;
}

void api_listen(struct api_call *call)
{
    call->reply->status = 202;
    call->reply->visit = API_LISTEN;
}

void api_request(struct api_call *call)
{
    call->reply->status = 202;
    call->reply->visit = API_REQUEST;
}
