/* natter dismiss: forgets a node that is gone. */
#include "cli/base/report.h"
#include "cli/commands/cluster/node_view.h"
#include "cli/print/output.h"
#include "cli/query/listing.h"

static enum command_status run_dismiss(const void *options)
{
    const struct node_view_options *o = options;
    struct buffer path;
    const struct daemon_request request = {
        .path = &path,
        .is_post = true,
        .unknown = "no former node, or more than one, has this name or id; see 'natter nodes'"};
    struct daemon d;
    json_t *document;
    enum command_status status = daemon_open(&d, &o->daemon);

    if (status != COMMAND_DONE)
        return status;
    path = listing_path("/nodes/");
    daemon_url_put_escaped(&path, bytes_of_str(o->node));
    buffer_put_str(&path, "/dismiss");
    status = daemon_fetch(&d, &request, &document);
    buffer_fini(&path);
    daemon_close(&d);
    if (status != COMMAND_DONE)
        return status;
    if (!o->daemon.common.is_json)
        report_notice("dismissed %.100s", o->node);
    else if (!output_document(document))
        status = COMMAND_FAILED;
    json_decref(document);
    return status;
}

const struct command command_dismiss = {
    .name = "dismiss",
    .peer = COMMAND_OF_LOOKUPD,
    .summary = "forget a lost node that will not come back",
    .details = "The daemon no longer lists the node. Tell each daemon, to end the alert.\n"
               "`natter events --since 1h` still shows what happened.\n",
    .examples = "  natter dismiss n1\n",
    .groups = (const struct args_group *const[]){&daemon_group, NULL},
    .operands = node_view_operands,
    .defaults = &node_view_defaults,
    .options_bytes = sizeof(struct node_view_options),
    .run = run_dismiss,
};
