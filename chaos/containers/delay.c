/*
 * delay TUNNEL DEVICE MILLISECONDS
 *
 * A proxy for IP packets: what is routed to TUNNEL leaves by DEVICE so much later. Unlike one for connections it also slows those that are open already. It says
 * a line once the tunnel is there, which goes with this program, and so do its routes and the packets that wait.
 */
#include <err.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <netinet/ip.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <time.h>
#include <unistd.h>

/* More wait in the kernel, and are lost beyond its queue. */
#define MOST_PACKETS 8192

static struct packet {
  long long due_ms;
  ssize_t length;
  union {
    struct ip header;
    char bytes[ETH_DATA_LEN];
  };
} packets[MOST_PACKETS];

static long long now_ms(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000LL + now.tv_nsec / 1000000;
}

int main(int count, char **words) {
  if (count != 4) errx(2, "usage: delay TUNNEL DEVICE MILLISECONDS");
  struct ifreq request = {.ifr_flags = IFF_TUN | IFF_NO_PI};
  strncpy(request.ifr_name, words[1], IFNAMSIZ - 1);
  int tunnel = open("/dev/net/tun", O_RDWR);
  if (tunnel < 0 || ioctl(tunnel, TUNSETIFF, &request) < 0) err(1, "making %s", words[1]);
  int device = socket(AF_INET, SOCK_RAW, IPPROTO_RAW);
  if (device < 0 || setsockopt(device, SOL_SOCKET, SO_BINDTODEVICE, words[2], strlen(words[2])) < 0) err(1, "opening %s", words[2]);
  dprintf(STDOUT_FILENO, "ready\n");

  for (unsigned long taken = 0, sent = 0;;) {
    struct packet *oldest = &packets[sent % MOST_PACKETS], *next = &packets[taken % MOST_PACKETS];
    long long left_ms = oldest->due_ms - now_ms();
    struct pollfd wanted = {.fd = tunnel, .events = taken - sent < MOST_PACKETS ? POLLIN : 0};
    if (sent < taken && left_ms <= 0) {
      struct sockaddr_in to = {.sin_family = AF_INET, .sin_addr = oldest->header.ip_dst};
      /* One that cannot be sent is lost, as on any wire. */
      sendto(device, oldest->bytes, oldest->length, 0, (struct sockaddr *)&to, sizeof to);
      sent++;
    } else if (poll(&wanted, 1, sent < taken ? left_ms : -1) > 0) {
      next->length = read(tunnel, next->bytes, sizeof next->bytes);
      if (next->length < 0) err(1, "reading %s", words[1]);
      next->due_ms = now_ms() + atoi(words[3]);
      if (next->header.ip_v == IPVERSION) taken++;
    }
  }
}
