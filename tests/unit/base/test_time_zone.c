/* Offsets of time zones, compared with those of the C library. */
#include "lib/base/time_zone.h"

#include <criterion/criterion.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

static void expect_offset_of_c_library(const char *zone, time_t wall_s)
{
    struct tm local;
    int64_t offset_s;

    if (!time_zone_offset(zone, wall_s, &offset_s) ||
        offset_s != localtime_r(&wall_s, &local)->tm_gmtoff)
        cr_assert_fail("%s at %lld", zone, (long long)wall_s);
}

Test(time_zone, offsets_are_those_of_the_c_library)
{
    static const char *const zones[] = {
        "Europe/Berlin",    "Europe/Dublin", "America/New_York",    "America/Nuuk",
        "America/Santiago", "Asia/Kolkata",  "Australia/Lord_Howe", "Etc/GMT+5"};
    /* 2027, and 2040, for which the files have only a rule */
    static const time_t years[] = {1798761600, 2208988800};
    int64_t offset_s;

    if (access("/usr/share/zoneinfo/America/Nuuk", R_OK) != 0)
        cr_skip_test("tzdata is not installed");
    for (size_t i = 0; i < 2 * sizeof zones / sizeof zones[0]; i++) {
        long before = 0;

        setenv("TZ", zones[i / 2], 1);
        tzset();
        for (time_t at = years[i % 2]; at < years[i % 2] + (time_t)366 * 86400; at += 1800) {
            struct tm local;

            if (localtime_r(&at, &local)->tm_gmtoff != before || at % 864000 == 0) {
                expect_offset_of_c_library(zones[i / 2], at - 1);
                expect_offset_of_c_library(zones[i / 2], at);
            }
            before = local.tm_gmtoff;
        }
    }
    cr_expect(time_zone_offset("", 0, &offset_s) && offset_s == -18000);
}

Test(time_zone, name_cannot_lead_to_other_files)
{
    static const char *const names[] = {"../zoneinfo/Europe/Berlin",
                                        "/usr/share/zoneinfo/Europe/Berlin",
                                        "../../../dev/zero",
                                        "Europe",
                                        "leapseconds",
                                        "Nowhere"};
    int64_t offset_s;

    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        cr_expect_not(time_zone_offset(names[i], 0, &offset_s), "%s", names[i]);
    cr_expect(time_zone_offset("UTC", 0, &offset_s) && offset_s == 0);
}
