# comment
/* comment */ segment "east" { port = 0x1F, rate = -1.5 } // comment
services{name="web" tags=["a\t\"b\\", "${A:-"{}"}",] checks = [{ tls_skip_verify = true }] checks { notes = "" }}
services { "name" = "db" }
