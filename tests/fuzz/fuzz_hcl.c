/* fuzz_hcl: any bytes as an HCL file. They must give an object, or an error with its line, and leak nothing. */
#include "cli/commands/services/hcl.h"

#include <assert.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    json_error_t error = {0};
    json_t *document = hcl_read(bytes_of((const char *)data, size), &error);

    assert(document != NULL ? json_is_object(document) : error.line > 0 && error.text[0] != '\0');
    json_decref(document);
    return 0;
}
