/* Carries IPv4 packets between the TUN devices of sites, with a delay, a rate limit and loss.
 *
 * Usage: links ONE_WAY_NS BYTES_PER_SECOND LOST_SHARE TUN...
 *
 * Each TUN is a file descriptor. The first site's address ends in 1, the second's in 2, and so on. The rate limits what
 * each site receives, unless it is 0.
 */

#include "device.h"

constexpr int SITES_MAX = 3;
constexpr int PACKET_BYTES_MAX = 1500;
constexpr int DESTINATIONS_LAST_BYTE = 19; /* in the header of IPv4 */
constexpr int QUEUE_LENGTH = 16384;
constexpr int64_t BACKLOG_MAX = SECOND / 20; /* a full link drops what would wait longer */

struct packet {
    int64_t due, size;
    unsigned char data[PACKET_BYTES_MAX];
};

static struct site {
    int64_t accepted, delivered, busy_until;
    struct packet queue[QUEUE_LENGTH];
} sites[SITES_MAX];

static int site_count;
static int64_t one_way_ns, bytes_per_second;
static double lost_share;

/* Queue a packet for its destination, or drop it. */
static void route(struct packet *packet) {
    int version = packet->data[0] >> 4, number = packet->data[DESTINATIONS_LAST_BYTE] - 1;
    if (version != 4 || number < 0 || number >= site_count || drand48() < lost_share)
        return;
    struct site *site = &sites[number];
    int64_t time = now();
    if (site->busy_until > time + BACKLOG_MAX || site->accepted - site->delivered == QUEUE_LENGTH)
        return;
    site->busy_until = MAX(site->busy_until, time) + (bytes_per_second ? SECOND * packet->size / bytes_per_second : 0);
    packet->due = site->busy_until + one_way_ns;
    site->queue[site->accepted++ % QUEUE_LENGTH] = *packet;
}

/* Deliver the site's packets that are due, and return when to do so again. */
static int64_t deliver_due(struct site *site, int device) {
    for (; site->delivered < site->accepted; site->delivered++) {
        struct packet *packet = &site->queue[site->delivered % QUEUE_LENGTH];
        if (packet->due > now())
            return packet->due;
        require(write(device, packet->data, packet->size) == packet->size, "links: write");
    }
    return now() + SECOND;
}

int main(int count, char **arguments) {
    site_count = count - 4;
    require(site_count > 0 && site_count <= SITES_MAX, "usage: links ONE_WAY_NS BYTES_PER_SECOND LOST_SHARE TUN...");
    end_with_parent();
    one_way_ns = atoll(arguments[1]);
    bytes_per_second = atoll(arguments[2]);
    lost_share = atof(arguments[3]);
    struct pollfd devices[SITES_MAX];
    for (int i = 0; i < site_count; i++)
        devices[i] = (struct pollfd){.fd = atoi(arguments[4 + i]), .events = POLLIN};

    for (;;) {
        struct packet packet;
        for (int i = 0; i < site_count; i++)
            while ((packet.size = read(devices[i].fd, packet.data, sizeof packet.data)) > 0)
                route(&packet);
        int64_t next_due = INT64_MAX;
        for (int i = 0; i < site_count; i++) {
            int64_t due = deliver_due(&sites[i], devices[i].fd);
            next_due = MIN(next_due, due);
        }
        wait_for_input(devices, site_count, next_due);
    }
}
