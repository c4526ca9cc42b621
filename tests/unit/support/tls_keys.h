/* tls_keys: keys and certificates for a test binary. support/make_keys creates them when the program starts.
 *
 * Ownership  Owns the directory and removes it when the program ends.
 * Threads    The test's thread. */
#ifndef NATTER_TESTS_UNIT_SUPPORT_TLS_KEYS_H
#define NATTER_TESTS_UNIT_SUPPORT_TLS_KEYS_H

/* The directory. */
const char *key_folder(void);

/* The path of a file in it. Valid for the next 15 calls. */
char *key_file(const char *name);

/* The content of the file at <path>. Valid until the next call. */
const char *pem_of(const char *path);

#endif
