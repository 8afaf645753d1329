/* Preloaded, this has a process connect from the loopback address in $OWN_ADDRESS, as if it had a machine of its own. */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <dlfcn.h>
#include <stdlib.h>
#include <sys/socket.h>

int connect(int socket, const struct sockaddr *peer, socklen_t length) {
    int (*real_connect)(int, const struct sockaddr *, socklen_t) = dlsym(RTLD_NEXT, "connect");
    if (peer->sa_family == AF_INET) {
        struct sockaddr_in own = {.sin_family = AF_INET, .sin_addr.s_addr = inet_addr(getenv("OWN_ADDRESS"))};
        if (bind(socket, (struct sockaddr *)&own, sizeof own) != 0) return -1;
    }
    return real_connect(socket, peer, length);
}
