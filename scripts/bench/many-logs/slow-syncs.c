/*
 * Makes every sync of a process take DELAY_MS longer, if it is loaded with LD_PRELOAD. A write to a
 * file with O_DSYNC counts as a sync. The calling thread sleeps, as it would on a slow disk.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

static void delay(void) {
  struct timespec left = {0, DELAY_MS * 1000000L};
  while (nanosleep(&left, &left) == -1 && errno == EINTR) continue;
}

static int is_synced(int fd) {
  int flags = fcntl(fd, F_GETFL);
  return flags != -1 && (flags & O_DSYNC) != 0;
}

#define DELAYED(type, name, parameters, arguments, condition) \
  type name parameters {                                      \
    static type(*original) parameters;                        \
    if (!original) original = dlsym(RTLD_NEXT, #name);        \
    if (condition) delay();                                   \
    return original arguments;                                \
  }

DELAYED(int, fsync, (int fd), (fd), 1)
DELAYED(int, fdatasync, (int fd), (fd), 1)

/* Balsa writes its files at positions. Sockets use write and writev, which stay as they are. */
DELAYED(ssize_t, pwrite64, (int fd, const void *bytes, size_t length, off64_t at),
        (fd, bytes, length, at), is_synced(fd))
DELAYED(ssize_t, pwritev64, (int fd, const struct iovec *chunks, int count, off64_t at),
        (fd, chunks, count, at), is_synced(fd))
DELAYED(ssize_t, pwritev, (int fd, const struct iovec *chunks, int count, off_t at),
        (fd, chunks, count, at), is_synced(fd))
