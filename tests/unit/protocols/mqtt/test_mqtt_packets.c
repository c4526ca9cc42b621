#include "node/protocols/mqtt/mqtt_packets.h"

#include <criterion/criterion.h>

#define B(text) bytes_of(text, sizeof(text) - 1)

/* The escapes are octal, since a hexadecimal one would take the letters that follow it. */
#define V4 "\0\4MQTT\4"
#define V5 "\0\4MQTT\5"
#define FULL_CONNECT                                                                               \
    V5 "\356\1\2\24\21\0\0\0\1\41\0\24\46\0\1k\0\1v\47\0\0\1\0\0\2id\2\1\1\0\1w\0\3bye\0\1u\0\2\0" \
       "\377"

static struct mqtt_connect connect;
static struct mqtt_filters filters;

static const char *read_connect(struct bytes body)
{
    return mqtt_read_connect(&(struct mqtt_packet){.type = MQTT_CONNECT, .body = body}, &connect);
}

static const char *read_subscribe(bool is_v5, struct bytes body)
{
    return mqtt_read_filters(&(struct mqtt_packet){.type = MQTT_SUBSCRIBE, .body = body}, is_v5,
                             &filters);
}

static void expect_written(struct buffer *out, struct bytes expected)
{
    cr_expect(bytes_equal(buffer_bytes(out), expected), "%zu bytes of type %d", out->len,
              (uint8_t)expected.data[0] >> 4);
    buffer_fini(out);
}

Test(mqtt_packets, the_length_is_known_before_the_body_arrives)
{
    struct mqtt_packet packet;

    for (size_t len = 0; len < 5; len++) {
        cr_assert_null(mqtt_read_packet(bytes_of("\x30\xff\xff\xff\x7f", len), &packet));
        cr_assert_eq(packet.len, len + 1);
    }
    cr_assert_null(mqtt_read_packet(B("\x30\xff\xff\xff\x7f"), &packet));
    cr_assert(packet.len == 5 + MQTT_NUMBER_MAX && packet.body.len == 0);
    cr_assert_not_null(mqtt_read_packet(B("\x30\x80\x80\x80\x80"), &packet));
    cr_assert_null(mqtt_read_packet(B("\x30\x82\x80\x80\0xyz"), &packet));
    cr_assert(packet.len == 7 && bytes_equal_str(packet.body, "xy"));
    cr_assert_not_null(mqtt_read_packet(B("\xc0\1"), &packet));
}

Test(mqtt_packets, the_first_byte_decides_whether_a_client_may_send_the_packet)
{
    static const char allowed[] =
        "\x10\x30\x31\x32\x33\x34\x35\x38\x39\x3a\x3b\x3c\x3d\x40\x50\x62\x70\x82\xa2\xc0\xe0";

    for (int byte = 0; byte < 256; byte++) {
        struct mqtt_packet packet;
        char first = (char)byte;

        cr_expect_eq(mqtt_read_packet(bytes_of(&first, 1), &packet) == NULL,
                     memchr(allowed, byte, sizeof allowed - 1) != NULL, "%02x", byte);
    }
}

Test(mqtt_packets, connect_has_all_its_fields_and_no_byte_more_or_less)
{
    cr_assert_null(read_connect(B(FULL_CONNECT)));
    cr_expect(connect.refusal == MQTT_OK && connect.is_v5 && connect.wants_session);
    cr_expect(connect.keep_alive_s == 258 && connect.packet_bytes_max == 256);
    cr_expect(connect.is_will_retained);
    cr_expect(bytes_equal_str(connect.will_topic, "w") &&
              bytes_equal_str(connect.will_payload, "bye"));
    cr_expect(bytes_equal_str(connect.client_id, "id") && bytes_equal_str(connect.user, "u"));
    cr_expect(bytes_equal(connect.password, B("\0\377")));
    for (size_t len = 0; len <= sizeof FULL_CONNECT; len++)
        cr_expect_eq(read_connect(bytes_of(FULL_CONNECT, len)) == NULL,
                     len == sizeof FULL_CONNECT - 1, "%zu", len);
    cr_assert_null(read_connect(B("\0\6MQIsdp\3\0\0\0\0\1a")));
    cr_expect(connect.refusal == MQTT_OK && !connect.is_v5 && connect.wants_session &&
              connect.packet_bytes_max == UINT32_MAX);
    cr_expect(connect.user.data == NULL && connect.will_topic.data == NULL);
}

Test(mqtt_packets, some_connects_get_a_refusal_and_others_no_answer)
{
    cr_expect(!read_connect(B("\0\4MQTT\6")) && connect.refusal == MQTT_BAD_VERSION);
    cr_expect(!read_connect(B(V4 "\0\0\0\0\0")) && connect.refusal == MQTT_BAD_CLIENT_ID);
    cr_expect(!read_connect(B(V4 "\202\0\0\0\0\0\0")) && connect.refusal == MQTT_OK);
    cr_expect(!read_connect(B(V5 "\2\0\0\4\25\0\1x\0\0")) &&
              connect.refusal == MQTT_BAD_AUTH_METHOD);
    cr_expect(!read_connect(B(V5 "\100\0\0\0\0\0\0\1p")) && connect.refusal == MQTT_OK);
    cr_expect(read_connect(B("\0\4HTTP\4\2\0\0\0\0")));
    cr_expect(read_connect(B(V4 "\3\0\0\0\0")), "reserved flag");
    cr_expect(read_connect(B(V4 "\42\0\0\0\0")), "retain without a will");
    cr_expect(read_connect(B(V4 "\36\0\0\0\0\0\1w\0\0")), "QoS 3");
    cr_expect(read_connect(B(V4 "\102\0\0\0\0\0\1p")), "no user");
    cr_expect(read_connect(B(V4 "\2\0\0\0\1\377")), "not UTF-8");
    cr_expect(read_connect(B(V5 "\2\0\0\2\177\0\0\0")), "unknown property");
    cr_expect(read_connect(B(V5 "\2\0\0\5\47\0\0\0\0\0\0")), "packets of 0 bytes");
}

Test(mqtt_packets, publish_has_an_id_above_qos_0_and_properties_in_mqtt_5)
{
    struct mqtt_packet packet = {.type = MQTT_PUBLISH, .flags = 5, .body = B("\0\1t\1\2\2\1\1hi")};
    struct mqtt_publish publish;

    cr_assert_null(mqtt_read_publish(&packet, true, &publish));
    cr_expect(publish.qos == 2 && publish.id == 258 && publish.is_retained);
    cr_expect(bytes_equal_str(publish.topic, "t") && bytes_equal_str(publish.payload, "hi"));
    cr_expect(!mqtt_read_publish(&packet, false, &publish) && publish.payload.len == 5);
    packet.body.len = 7;
    cr_expect(mqtt_read_publish(&packet, true, &publish));
    packet.body = B("\0\1t\0\0");
    cr_expect(mqtt_read_publish(&packet, false, &publish));
    packet.flags = 0;
    cr_expect(!mqtt_read_publish(&packet, false, &publish) && publish.payload.len == 2);
}

Test(mqtt_packets, only_mqtt_5_has_reasons_in_acks_and_disconnect)
{
    struct mqtt_packet packet = {.body = B("\0\7\0")};
    bool keeps_will;
    uint16_t id;

    cr_expect(mqtt_read_ack(&packet, false, &id) && !mqtt_read_ack(&packet, true, &id) && id == 7);
    cr_expect(!mqtt_read_disconnect(&packet, true, &keeps_will) && !keeps_will);
    packet.body = B("\4");
    cr_expect(!mqtt_read_disconnect(&packet, true, &keeps_will) && keeps_will);
    cr_expect(mqtt_read_disconnect(&packet, false, &keeps_will));
}

Test(mqtt_packets, all_filters_are_checked_before_the_first_is_taken)
{
    struct mqtt_filter filter;

    cr_assert_null(read_subscribe(true, B("\0\7\3\13\200\1\0\1a\55\0\1b\0")));
    cr_assert(filters.id == 7 && filters.subscription_id == 128 && filters.count == 2);
    filter = mqtt_take_filter(&filters);
    cr_expect(filter.qos == 1 && filter.is_no_local && filter.keeps_retain_flag);
    cr_expect(filter.retain_handling == MQTT_SEND_NO_RETAINED);
    cr_expect(bytes_equal_str(mqtt_take_filter(&filters).text, "b") && filters.count == 0);
    cr_expect(read_subscribe(false, B("\0\7")) && read_subscribe(false, B("\0\0\0\1a\0")));
    cr_expect(read_subscribe(false, B("\0\7\0\1a\0\0\1b")) &&
              read_subscribe(false, B("\0\7\0\1\0\0")));
    cr_expect(read_subscribe(false, B("\0\7\0\1a\4")) && read_subscribe(true, B("\0\7\0\0\1a\3")));
    cr_expect(read_subscribe(true, B("\0\7\0\0\1a\60")) &&
              read_subscribe(true, B("\0\7\2\13\0\0\1a\0")));
}

Test(mqtt_packets, answers_have_the_codes_of_the_version)
{
    struct buffer out;

    buffer_init(&out, 100);
    mqtt_put_connack(&out, true, MQTT_OK, B(""), false, 258);
    expect_written(&out, B("\x20\12\0\0\7\x2a\1\x27\0\0\1\2"));
    mqtt_put_connack(&out, true, MQTT_OK, B("x"), true, 258);
    expect_written(&out, B("\x20\23\0\0\20\x2a\1\x27\0\0\1\2\x12\0\1x\x11\0\0\0\0"));
    for (int i = 0; i < 5; i++) {
        mqtt_put_connack(&out, false, (enum mqtt_code)(MQTT_BAD_VERSION + i), B(""), false, 258);
        expect_written(&out, bytes_of((char[]){0x20, 2, 0, "\1\2\4\5\3"[i]}, 4));
    }
    mqtt_put_filter_ack(&out, MQTT_SUBACK, false, 258, B("\0\x8f"));
    mqtt_put_filter_ack(&out, MQTT_SUBACK, true, 258, B("\0\x8f"));
    expect_written(&out, B("\x90\4\1\2\0\x80\x90\5\1\2\0\0\x8f"));
    mqtt_put_filter_ack(&out, MQTT_UNSUBACK, false, 1, B("\x11"));
    mqtt_put_filter_ack(&out, MQTT_UNSUBACK, true, 1, B("\x11"));
    expect_written(&out, B("\xb0\2\0\1\xb0\4\0\1\0\x11"));
}

Test(mqtt_packets, the_head_of_a_publish_announces_the_whole_packet)
{
    static const size_t body_lens[] = {9,     127,     128,     16383,
                                       16384, 2097151, 2097152, MQTT_NUMBER_MAX};
    struct mqtt_delivery form = {
        .is_v5 = true, .is_retained = true, .subscription_id = MQTT_NUMBER_MAX};
    char head[MQTT_PUBLISH_HEAD_BYTES_MAX(1)];

    for (size_t i = 0; i < sizeof body_lens / sizeof body_lens[0]; i++) {
        size_t payload_len = body_lens[i] - 9;
        size_t len = mqtt_write_publish_head(head, form, B("t"), payload_len);
        struct mqtt_packet packet;

        cr_assert(len == mqtt_publish_head_len(form, 1, payload_len) && len <= sizeof head);
        cr_assert(!mqtt_read_packet(bytes_of(head, len), &packet) && packet.flags == 1);
        cr_assert_eq(packet.len, len + payload_len);
        cr_assert_arr_eq(head + len - 9, "\0\1t\5\13\377\377\377\177", 9);
    }
    cr_expect_eq(mqtt_write_publish_head(head, form, B("t"), MQTT_NUMBER_MAX - 8), 0);
    cr_expect_eq(mqtt_publish_head_len(form, 1, MQTT_NUMBER_MAX - 8), 0);
}
