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
static const char secp256k1_pem[] =
    "-----BEGIN PUBLIC KEY-----\nMFYwEAYHKoZIzj0CAQYFK4EEAAoDQgAE/KXf+MfbPCTAV"
    "VKKIjRUnwMTAyFRLT+4\nmlIJcRxO/FPBOFbw7XERzlzLFbgZAI5AQTgTshmpCYWkbvrqLQP+"
    "hQ==\n-----END PUBLIC KEY-----\n";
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

/* Keys without ids, for the other algorithms. */
static const char more_jwks[] =
    "{\"keys\":[{\"kty\":\"RSA\",\"n\":\"ssxmqgu35maPphQrQUlSd04bM6yb1vekV_R9Lu98jCYFU"
    "ef-sUyZpsfxwzh5oUO4AlmsDUMvQtoARrp_MT2VQMuhgf4nCJak4PNfhkI3E7-PMMOR0iJ_O"
    "hgYMvi1S5ziZ4d2gWHNLsliA4MtUktASWbE-CHF0-Iw-M3HnK5QOooRl-PtuWkNcsoz0sEsX"
    "Jz96FpAhO9uwQO6-AWUxouDos8_LJOBv7_N9mBNT6VSCt7tdymPQDTv2iKL0WI0_Xh7tTY34"
    "s5N78kmtKeAqid5lRKf9lS0s3yb-lRQIU8Ya0e_w9MJwE7yPUTk-5ENrTqw4gnNqW8keyAdk"
    "-fp0UVERQ\",\"e\":\"AQAB\"},{\"kty\":\"EC\",\"crv\":\"P-384\",\"x\":\"Qt-uy0TWf7D10hzv40"
    "V3rPllXSgDweAc-vD7SUj28RO0hRjk0l2nqZluxa7w3hD4\",\"y\":\"38JHUOmg2mMkdOVUoEP"
    "mGnKErqB9n68nw3fCdKtxD3KBBdmL57MbMEl6FyQoRdQ0\"},{\"kty\":\"EC\",\"crv\":\"P-521"
    "\",\"x\":\"Aa2L9tMVcmeG4kJn8SaDbUSUrRcNiw1ResALpwxi5t4TtX7KjPjvnXqk3FnXIqobF"
    "9NcH4dUK8t6tLxbwjkBsIzB\",\"y\":\"AeWkiDvTvaGW8R9SIQsZvx9IurzdzmUMJpCchPYMIY"
    "9b17kwfjg0d1epJVbX0bEUWIifT0zkprr1Mc6aPf1xoPyh\"}]}";
static const char hs384_token[] =
    "eyJhbGciOiJIUzM4NCIsInR5cCI6IkpXVCJ9.e30.4I5Ov2VB_Mcb6gW0ffmgWG4KEAAmhfj"
    "7Z7-0Vbo2nSqun5SgbubCPjxec4PlIQOh";
static const char hs512_token[] =
    "eyJhbGciOiJIUzUxMiIsInR5cCI6IkpXVCJ9.e30.1v-Y40Q_gWq7Sg6rYf_c9eCO6-gQBL_"
    "J6CUz4ah2A93E3xdgDz3_9ONAf100-PTrWWcM56Dmz94kbU6DQKjL9Q";
static const char rs384_token[] =
    "eyJhbGciOiJSUzM4NCIsInR5cCI6IkpXVCJ9.e30.rc19OQT7VYAeEXTnyprInqlMuP9mONP"
    "pj42s4rQvT6X2PEDQJUGFM1U6HybckAwBLjEqfw8WjPF7TQL7RrU6-DBuil-60eqm76FfHO-"
    "gSDutJ38wuewW1eeg1gLE2pjBEELOmHJLrYnOCfYXU_ehJkLA-gSRbxgh_SUNSMBQww42hzK"
    "r-2cm6JtO2tL1XPHmtk0-QDPqVdIj_DhWaSjDBEgccTFx5PmQZRz7AyG8HHtUNPZ3l5VCEtH"
    "7va7aePWncLJZuLq1aejrkkPSVcZgyathPuFTkRPno8mDzjCesa5hLRfHjgRMH7ZKhXu8iHh"
    "eD6xRQv7uW7H7RCFZ6iqhKA";
static const char rs512_token[] =
    "eyJhbGciOiJSUzUxMiIsInR5cCI6IkpXVCJ9.e30.DY_Mu0TOgs0aiorYC9qVFGaumgsoyFq"
    "pr_tQTYf3rb8-9hQmJ5xlGbZ7MMwv4CeN5W5X1LLbG2pOEeryBu3aXE87L3HqjIMTMfnoyun"
    "vNmjImAdZzeKtJ0Ou7K2tBQ0RbeCxLCTSWvJjOKqD_9IRObC37Wp2QSW-hG_3vb7hdt8i28f"
    "yDe1beEynm4td7zuQAukpz4XAq_V7PsSrKEJeG6dGPCyjyqLwES4DYNcGgmv1Y45pKOtkKdZ"
    "woVMe_OVym2Q6tv1XzQAhWXzEb7wzI7_rJhpmWi59m5gL_hZl3808bePnWNS1Z5vmzy1Mxgf"
    "yZ0xHAUkActvS1_HXg3s7PA";
static const char ps256_token[] =
    "eyJhbGciOiJQUzI1NiIsInR5cCI6IkpXVCJ9.e30.OR8av7mifDABcFsc81KYisjemEnIsqL"
    "nxq-NR_dvX2CkmlIZN7KPoTNQ_VGEOCrEyB4dmse_H0P4qXLi8T6jAuV1o8zNQpN5gAxM8vA"
    "nYIHXu3YEYyIw4xhtmeGvwz3wfAWy8mNFxCMWtw6o4TYkmHO3ZXvDD_CbyKb44SqAVFwQgR4"
    "uwYNSsNeoLl6jIv6rU2eOX85npNWsU-2CcSEVDl-rWUQcY9m4Q2y65rOXHDLq5RwBqAIY8Wr"
    "QcnHWb13n-a_p2iRQXlCBuhDyps3_AsvuWxMwKYIQxucO5NTOyer6jSx3wcjN4mbx8D79X8L"
    "lpGTHO5SEBMcKVdc4PXE_yQ";
static const char ps384_token[] =
    "eyJhbGciOiJQUzM4NCIsInR5cCI6IkpXVCJ9.e30.pHJP_Z7hhPBDpiz5OVAgPAaOcixcxnH"
    "GKgQvW19-xyRBZyLpP7coOAkQLsr01l6g4aHUOsfocNhGL4hW3LxiedlaXIdV3cORpKBcKIl"
    "-Z3Z-4Lz-KqGYvABs4x04wAHmeIF-x6rGUnC0sVhdx0OnDovk-N96FukwOwRqE4GKcCQhJhk"
    "YBlQK1R2LgmG3eHkGaUqBFim3LWVNgGGJPwdc76_qurj8Euwvy-mmtCNFAzlBH-9x2FOQlYa"
    "E_ByAyNn9pF-U62kpFtcj-jCrF6VtOxPtKTl3NK0F-nQo0f8Mtmz3Z-paBKS01n6QGBCHv5P"
    "u9qk4Zoub0Fb-ato0x70wzg";
static const char ps512_token[] =
    "eyJhbGciOiJQUzUxMiIsInR5cCI6IkpXVCJ9.e30.dSx1gc_tnEdMnGo41TVW2cr1SZYkv1D"
    "o3q19ItbDnONxmkzHLRNXL18wLBPOvYpZG3sDkvQvmkkD1uKCjMXOU9c7eohm7HbpK5FvwEa"
    "3nJsvyVBdU1m6NbcWIW_TBb6KqfKfm4y41S2sho10_v55tBgTnnlLlBcbW-YPu7GJ3jwFydB"
    "QhNrR0SyRbChIh_LPBIPxOY8Eo2Cl2-u-6rU4nZD8YDG8P_ty-EcI0Uqj07XUZeFRuaFq2Lz"
    "AaMXsFtcQ7hInMXxmj1c1t_PeibY3Uyalnj2ddelQYkh58IB__6yfMyuuOYU_9AfRRQhQuzV"
    "ilHns0J642T8AxyS9_drF1A";
static const char es384_token[] =
    "eyJhbGciOiJFUzM4NCIsInR5cCI6IkpXVCJ9.e30.7xGbVfE33zko91pm1dnYGJ_7ckzrhHm"
    "1zQiAQ3tQDh0OoDP6mUlG-_damJsoX9G-PChyFaxbR0RFBYsiqwzV0nfcvxbqlwiCMb0SsTZ"
    "CzdRrhH4JfWAkLlBS_-GlDGB0";
static const char es512_token[] =
    "eyJhbGciOiJFUzUxMiIsInR5cCI6IkpXVCJ9.e30.AF07aUZA2EIqtydJ4TJQb88WTrl6YWX"
    "QuD-LFbCWrB4qd9rVyxbMREqJIS7Y0PvNxrnVSlZfxlJ5sFr9L2nxX3pFAaHB7SbQXIJQhw7"
    "F6K7yDpSqhWU9gPjz_NyQtwFwpiK_vluwKJCx0orThxMlvKjzeII0O1IHjCqR4s-gD2iN-gr"
    "v";

/* ES512, but correctly signed with the key of P-384. */
static const char wrong_curve_token[] =
    "eyJhbGciOiJFUzUxMiIsInR5cCI6IkpXVCJ9.e30.VE3OVqBB-za6Mhu9uyCk_QE5vA1lK-s"
    "cBdPiCL3f1_LxXYfaD5Pkayy4C0jUn4cYMaArzUlgfN5hyARTdpSFTqH_xMcvvIRtTYxLziy"
    "bEHMmZW_l315NVQt0kgtwCkpQ";

#endif
