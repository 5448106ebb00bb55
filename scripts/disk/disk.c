// A disk in memory that can be slow and can lose its power. It is one FUSE file for a loop device.
//
// usage: disk FILE MEGABYTES
//   WRITE_US, FLUSH_US  the time that each write and each flush takes
//   MB_PER_S            the highest rate of all writes together
//   CUTS=1              allows power cuts, which needs twice the memory
//
// `chmod 0 FILE` cuts the power. Each block that no flush has covered is then lost or kept at
// random, and all requests fail until `chmod 600 FILE`.
#define FUSE_USE_VERSION 312
#include <errno.h>
#include <fuse.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

constexpr size_t BLOCK_BYTES = 4096;

static long write_us, flush_us, mb_per_s;
static bool allows_cuts;
static size_t disk_bytes;

// The lock guards all variables below it.
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static bool has_power = true;
static long busy_until_us;
// Reads see the cache. A power cut spares only the medium.
static char *cache, *medium;
// A block is dirty if it was written since the last flush.
static bool *is_dirty;
static size_t *dirty_blocks, dirty_count;

static void mark_dirty(size_t position, size_t length) {
  for (size_t block = position / BLOCK_BYTES; block * BLOCK_BYTES < position + length; block++) {
    if (is_dirty[block]) continue;
    is_dirty[block] = true;
    dirty_blocks[dirty_count++] = block;
  }
}

static void write_back(bool loses_blocks) {
  while (dirty_count > 0) {
    size_t block = dirty_blocks[--dirty_count];
    size_t at = block * BLOCK_BYTES;
    is_dirty[block] = false;

    if (loses_blocks && rand() % 2 == 0) memcpy(cache + at, medium + at, BLOCK_BYTES);
    else memcpy(medium + at, cache + at, BLOCK_BYTES);
  }
}

// Returns how long it takes to transfer these bytes and those that wait before them.
static long transfer_us(size_t length) {
  if (mb_per_s == 0) return 0;
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  long now_us = now.tv_sec * 1000000 + now.tv_nsec / 1000;

  pthread_mutex_lock(&lock);
  if (busy_until_us < now_us) busy_until_us = now_us;
  busy_until_us += length / mb_per_s;
  long wait_us = busy_until_us - now_us;
  pthread_mutex_unlock(&lock);
  return wait_us;
}

static int disk_write(const char *, const char *bytes, size_t length, off_t position,
                      struct fuse_file_info *) {
  if (position + length > disk_bytes) return -ENOSPC;
  long wait_us = write_us + transfer_us(length);
  if (wait_us > 0) usleep(wait_us);

  pthread_mutex_lock(&lock);
  bool succeeds = has_power;
  if (succeeds) memcpy(cache + position, bytes, length);
  if (succeeds && allows_cuts) mark_dirty(position, length);
  pthread_mutex_unlock(&lock);
  return succeeds ? (int)length : -EIO;
}

static int disk_read(const char *, char *bytes, size_t length, off_t position,
                     struct fuse_file_info *) {
  if ((size_t)position >= disk_bytes) return 0;
  if (position + length > disk_bytes) length = disk_bytes - position;

  pthread_mutex_lock(&lock);
  bool succeeds = has_power;
  memcpy(bytes, cache + position, length);
  pthread_mutex_unlock(&lock);
  return succeeds ? (int)length : -EIO;
}

static int disk_flush(const char *, int, struct fuse_file_info *) {
  if (flush_us > 0) usleep(flush_us);

  pthread_mutex_lock(&lock);
  bool succeeds = has_power;
  write_back(false);
  pthread_mutex_unlock(&lock);
  return succeeds ? 0 : -EIO;
}

static int disk_switch_power(const char *, mode_t mode, struct fuse_file_info *) {
  if (!allows_cuts) return -EPERM;

  pthread_mutex_lock(&lock);
  has_power = (mode & 0777) != 0;
  if (!has_power) write_back(true);
  pthread_mutex_unlock(&lock);
  return 0;
}

static int disk_stat(const char *, struct stat *status, struct fuse_file_info *) {
  status->st_mode = S_IFREG | 0600;
  status->st_nlink = 1;
  status->st_size = disk_bytes;
  return 0;
}

static int disk_open(const char *, struct fuse_file_info *file) {
  // The kernel's page cache would outlive a power cut.
  file->direct_io = 1;
  return 0;
}

static void *disk_init(struct fuse_conn_info *connection, struct fuse_config *) {
  // A real disk works on many requests at once, too.
  connection->max_background = connection->congestion_threshold = 64;
  return nullptr;
}

// The pages take memory only when they are written.
static void *zeros(size_t bytes) {
  int flags = MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE;
  void *memory = mmap(nullptr, bytes, PROT_READ | PROT_WRITE, flags, -1, 0);
  if (memory != MAP_FAILED) return memory;
  perror("disk: mmap");
  exit(1);
}

static long setting(const char *name) {
  const char *text = getenv(name);
  return text == nullptr ? 0 : atol(text);
}

int main(int argc, char **argv) {
  if (argc != 3) {
    fputs("usage: disk FILE MEGABYTES\n", stderr);
    return 2;
  }
  write_us = setting("WRITE_US");
  flush_us = setting("FLUSH_US");
  mb_per_s = setting("MB_PER_S");
  allows_cuts = setting("CUTS") != 0;
  srand(getpid());

  disk_bytes = (size_t)atol(argv[2]) << 20;
  cache = zeros(disk_bytes);
  medium = zeros(disk_bytes);
  is_dirty = zeros(disk_bytes / BLOCK_BYTES * sizeof *is_dirty);
  dirty_blocks = zeros(disk_bytes / BLOCK_BYTES * sizeof *dirty_blocks);

  struct fuse_operations operations = {
      .init = disk_init,
      .getattr = disk_stat,
      .open = disk_open,
      .read = disk_read,
      .write = disk_write,
      .fsync = disk_flush,
      .chmod = disk_switch_power,
  };
  char *words[] = {argv[0], "-f", "-o", "max_threads=64", argv[1], nullptr};
  return fuse_main(5, words, &operations, nullptr);
}
