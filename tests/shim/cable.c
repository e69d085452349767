/* A cable between two network interfaces that loses, repeats and delays packets, each by itself, so that later ones
 * overtake it.
 *
 *   cable LEFT RIGHT HOST LOST REPEATED LATE WAN
 *
 * Makes both interfaces (TAP devices), says so in a line, and passes packets from one to the other: LOST and REPEATED of a
 * hundred are, and each waits up to LATE milliseconds. A line "LOST REPEATED LATE" on its standard input says how it
 * goes on. It ends with that input, and the interfaces with it.
 *
 * HOST is the number of the host at the right end, and the random seed. Each ten hosts are a region: a packet from this
 * host to a host of another region waits WAN milliseconds more. */

#include <fcntl.h>
#include <linux/if.h>
#include <linux/if_tun.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <time.h>
#include <unistd.h>

enum { FRAME = 2048, WAITING = 8192 };

struct packet {
    long due_us;
    int to;
    size_t size;
    char bytes[FRAME];
};

static struct packet *waiting[WAITING];
static int count;

static int interface(const char *name) {
    struct ifreq request = {0};
    int tap = open("/dev/net/tun", O_RDWR | O_NONBLOCK);
    strncpy(request.ifr_name, name, IFNAMSIZ - 1);
    request.ifr_flags = IFF_TAP | IFF_NO_PI;
    if (tap < 0 || ioctl(tap, TUNSETIFF, &request) < 0) {
        perror(name);
        exit(1);
    }
    return tap;
}

static long now_us(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

/* A full cable loses what comes, as a real one does. */
static void send_later(const struct packet *packet, int late_ms, int fixed_ms) {
    if (count == WAITING) return;
    struct packet *copy = malloc(sizeof *copy);
    *copy = *packet;
    copy->due_us = now_us() + fixed_ms * 1000L + (late_ms > 0 ? random() % (late_ms * 1000L) : 0);
    waiting[count++] = copy;
}

/* Sends what is due, and says how many milliseconds there are to the next. */
static int send_due(void) {
    long now = now_us(), next = now + 1000000;
    int kept = 0;
    for (int at = 0; at < count; at++) {
        struct packet *packet = waiting[at];
        if (packet->due_us > now) {
            if (packet->due_us < next) next = packet->due_us;
            waiting[kept++] = packet;
            continue;
        }
        if (write(packet->to, packet->bytes, packet->size) < 0) { /* the interface is down: lost */ }
        free(packet);
    }
    count = kept;
    return (int)((next - now + 999) / 1000);
}

/* A host's hardware address is 02:00:00:00:00:HOST. */
static int leaves_region(const struct packet *packet, int host) {
    return memcmp(packet->bytes, "\2\0\0\0\0", 5) == 0 && (unsigned char)packet->bytes[5] / 10 != host / 10;
}

int main(int argc, char **argv) {
    if (argc != 8) return 2;
    int ends[2] = {interface(argv[1]), interface(argv[2])};
    int host = atoi(argv[3]), wan_ms = atoi(argv[7]);
    srandom((unsigned)host);
    int lost = atoi(argv[4]), repeated = atoi(argv[5]), late_ms = atoi(argv[6]);
    puts("both are there");
    fflush(stdout);
    struct pollfd polled[3] = {{ends[0], POLLIN, 0}, {ends[1], POLLIN, 0}, {0, POLLIN, 0}};
    /* What waited in a buffer would wake nobody. */
    setvbuf(stdin, NULL, _IONBF, 0);
    for (;;) {
        poll(polled, 3, send_due());
        if (polled[2].revents && scanf("%d %d %d%*c", &lost, &repeated, &late_ms) != 3) return 0;
        for (int end = 0; end < 2; end++) {
            struct packet packet = {.to = ends[1 - end]};
            ssize_t size;
            while ((size = read(ends[end], packet.bytes, FRAME)) > 0) {
                packet.size = (size_t)size;
                if (random() % 100 < lost) continue;
                int fixed_ms = end == 1 && leaves_region(&packet, host) ? wan_ms : 0;
                send_later(&packet, late_ms, fixed_ms);
                if (random() % 100 < repeated) send_later(&packet, late_ms, fixed_ms);
            }
        }
    }
}
