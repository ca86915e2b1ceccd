/* Preloaded into a router. While the file QUORATE_TEST_BROKEN_ROUTE holds two ports, its connections to the first go
 * to the second on the same address, where the test accepts them and never answers. */
#define _DEFAULT_SOURCE
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

int connect(int socket, const struct sockaddr *address, socklen_t length) {
    struct sockaddr_in diverted;
    unsigned short from, to;
    FILE *file = address->sa_family == AF_INET ? fopen(getenv("QUORATE_TEST_BROKEN_ROUTE"), "r") : NULL;
    if (file) {
        diverted = *(const struct sockaddr_in *)address;
        if (fscanf(file, "%hu %hu", &from, &to) == 2 && diverted.sin_port == htons(from)) {
            diverted.sin_port = htons(to);
            address = (const struct sockaddr *)&diverted;
        }
        fclose(file);
    }
    return syscall(SYS_connect, socket, address, length);
}
