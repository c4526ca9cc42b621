/* examples: public keys, and tokens that PyJWT has signed with them.
 *
 * The ids are rsa, weak (1024 bits), ec and ed. */
#ifndef NATTER_TESTS_UNIT_JWT_EXAMPLES_H
#define NATTER_TESTS_UNIT_JWT_EXAMPLES_H

static const char jwks[] =
    "{\"keys\":[{\"kid\":\"rsa\",\"kty\":\"RSA\",\"n\":\"0S7o7TkkoGv7s4spAejhZlkmNp2QyCHM72i4f"
    "5_nfKe2BoAgiCBTpjR5Y2dy-AkC2jIkvvcT4enBt_aoqCT7u1K6PxcRvb4cI-yUe66T95xGdf7_z"
    "UCkYVDve3-SxQTsPkm82uLHDCecsEZ4tkx6PHMhaEDOYD68DHy-UgYXj2uHWrwERP114EXQla4p_"
    "fjlldPr_Rx8jKe5k0gGutBBLiCSwNtc1At84qAMdp-uu8WaozGtYOY3uSwseG6A2OV1ciZ_Dudsg"
    "l2kF6bW0ztv8ajqrIOJFw-ZzC1PXn-IMjk-9C44ByfUFSVDB13snl9VH5lNqrdf95TIkiUVS1QZ9"
    "Q\",\"e\":\"AQAB\"},{\"kid\":\"weak\",\"kty\":\"RSA\",\"n\":\"r6sR2Uu-NJRwvYlN88FQrBdilhaf6I"
    "WApdlS3OkKKVSPwr9pGMnxZB4jMBXye2JlszOPymihvgbd4k7R1cUQCeIxxOZhkhZnepDB1rjKMw"
    "AUR__CcVGRCOuZ8UeG3mdltyeyNRrD49_wBdE7at5qJAykoJuLTxIqX81ukbAGNz0\",\"e\":\"AQAB"
    "\"},{\"kid\":\"ec\",\"kty\":\"EC\",\"crv\":\"P-256\",\"x\":\"uMecUYGdtXvElz3iY56zN0TRO2S7c7k"
    "5ZlchJfKXOcs\",\"y\":\"4JjJjNZFqZ_EAw4VpaMiXUsaMf73lr3Fk5vOmxb60nM\"},{\"kid\":\"ed\""
    ",\"kty\":\"OKP\",\"crv\":\"Ed25519\",\"x\":\"rhgSxJ8gfKSyJL5Bp0Y9Hma8dlE2yq9B7hodg9jo_a"
    "w\"}]}";
static const char pem[] = "-----BEGIN PUBLIC KEY-----\n"
                          "MIIBIjANBgkqhkiG9w0BAQEFAAOCAQ8AMIIBCgKCAQEA0S7o7TkkoGv7s4spAejh\n"
                          "ZlkmNp2QyCHM72i4f5/nfKe2BoAgiCBTpjR5Y2dy+AkC2jIkvvcT4enBt/aoqCT7\n"
                          "u1K6PxcRvb4cI+yUe66T95xGdf7/zUCkYVDve3+SxQTsPkm82uLHDCecsEZ4tkx6\n"
                          "PHMhaEDOYD68DHy+UgYXj2uHWrwERP114EXQla4p/fjlldPr/Rx8jKe5k0gGutBB\n"
                          "LiCSwNtc1At84qAMdp+uu8WaozGtYOY3uSwseG6A2OV1ciZ/Dudsgl2kF6bW0ztv\n"
                          "8ajqrIOJFw+ZzC1PXn+IMjk+9C44ByfUFSVDB13snl9VH5lNqrdf95TIkiUVS1QZ\n"
                          "9QIDAQAB\n"
                          "-----END PUBLIC KEY-----\n"
                          "-----BEGIN PUBLIC KEY-----\n"
                          "MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAEuMecUYGdtXvElz3iY56zN0TRO2S7\n"
                          "c7k5ZlchJfKXOcvgmMmM1kWpn8QDDhWloyJdSxox/veWvcWTm86bFvrScw==\n"
                          "-----END PUBLIC KEY-----\n"
                          "-----BEGIN PUBLIC KEY-----\n"
                          "MCowBQYDK2VwAyEArhgSxJ8gfKSyJL5Bp0Y9Hma8dlE2yq9B7hodg9jo/aw=\n"
                          "-----END PUBLIC KEY-----\n";
static const char weak_pem[] = "-----BEGIN PUBLIC KEY-----\n"
                               "MIGfMA0GCSqGSIb3DQEBAQUAA4GNADCBiQKBgQCvqxHZS740lHC9iU3zwVCsF2KW\n"
                               "Fp/ohYCl2VLc6QopVI/Cv2kYyfFkHiMwFfJ7YmWzM4/KaKG+Bt3iTtHVxRAJ4jHE\n"
                               "5mGSFmd6kMHWuMozABRH/8JxUZEI65nxR4beZ2W3J7I1GsPj3/AF0Ttq3mokDKSg\n"
                               "m4tPEipfzW6RsAY3PQIDAQAB\n"
                               "-----END PUBLIC KEY-----\n";
static const char p384_pem[] = "-----BEGIN PUBLIC KEY-----\n"
                               "MHYwEAYHKoZIzj0CAQYFK4EEACIDYgAE9RVKxeoX5ldJB1oBeHI3NWUtFs6uDwm7\n"
                               "BWRbNtvUJISqNJfEDimp9x1z0+hmkdxKazFR7Bp8++uaupLVPdGqY1xAUZQMfTaw\n"
                               "NxlSHucidAy0I5powm7x8g9cyb8fKKWA\n"
                               "-----END PUBLIC KEY-----\n";
static const char rsa_token[] =
    "eyJhbGciOiJSUzI1NiIsImtpZCI6InJzYSIsInR5cCI6IkpXVCJ9.eyJzdWIiOiJhbGkiLCJleHA"
    "iOjIwMDB9.y4U5qwBFkXoEZP3IeT5dtuCDVA0D5-Q6p2bglKvKJcUyZVZqz0ExbSrrDbjprzAP6p"
    "Agco6shiJL6ZIpNv8eOLGtYBEFjpOTqo6D5HySlocLenJLsqET4lY2lWY6Ye-B4KBzjoA6U40T0c"
    "WrFhX0b103_Sqx6fwOCciu3Zc1a_ry-rCQq3MbtXyobmoCOhorwUSn4Vmf4yX1w_lkl_VdAXUnNS"
    "K9JLMSjAgD4SdZkvN7ckW_fnIk3UoAacTIhT13Ah6ptVBK9mB74gPc2yZcLxdI80LlMH8RTnCqq_"
    "nYdEJ3lGOqmNbSJ7ZRD-Wl6XvtzggWbTZseE096MiPQ68fWw";
static const char weak_token[] =
    "eyJhbGciOiJSUzI1NiIsImtpZCI6IndlYWsiLCJ0eXAiOiJKV1QifQ.eyJzdWIiOiJhbGkiLCJle"
    "HAiOjIwMDB9.Ji7G6KVP5OGLFdpN0i6Mri-YRhzJzraxzDOPeUfGohojHEnflTg026JjnwaTtqyd"
    "nkORawZ5BK6Hwc515irWc_QnVwuVqHpGtiESZuzRkXIjN1KzT_Q9cYIe5utzJivGsXrGTBn2wjOz"
    "ZJWvquAMcp6dgBjxUs1F4EcxzWIm9dA";
/* Its r begins with a zero byte, and its s has the highest bit set. DER writes both differently. */
static const char ec_token[] =
    "eyJhbGciOiJFUzI1NiIsImtpZCI6ImVjIiwidHlwIjoiSldUIn0.eyJzdWIiOiJhbGkiLCJleHAi"
    "OjIwMDB9.AEUh1QgalRss7skx4OllbqWbh_Pk8tDKl1vCFzakmuGtxiD-sW1AF2LrTq9j9SK4nkI"
    "bjaLtSgEqaDPYL6Z76Q";
static const char ed_token[] =
    "eyJhbGciOiJFZERTQSIsImtpZCI6ImVkIiwidHlwIjoiSldUIn0.eyJzdWIiOiJhbGkiLCJleHAi"
    "OjIwMDB9.5ogsJZB1T_tAuwJddEoi8mS54g3L9NzM1DUsRDskMrcAO4f9cLXYTXYXCwsNWr2IvW3"
    "o7nG37SlHXRCJTeEiDQ";

#endif
