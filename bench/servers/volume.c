/* A cloud volume: one FUSE file that delays and counts each read and write (fuse(4)).
 *
 * Usage: volume FUSE CONTROL IMAGE CHANGES, which are all file descriptors.
 *
 * The file begins as IMAGE, which is never written: changed blocks go to CHANGES. Requests are answered in the order
 * of their arrival. A write is durable once it is answered, so a flush is free.
 */

#include "device.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/uio.h>

constexpr int BLOCK_BYTES = 4096;
constexpr int REQUEST_BYTES_MAX = 256 * 1024; /* as on Amazon EBS, a larger request counts as several */
constexpr int QUEUE_LENGTH = 4096;
constexpr int64_t BURST = SECOND / 10; /* how long unused allowance is kept */

/* Shared with volumes.py. There is no limit while `iops` is 0. */
static volatile struct {
    int64_t latency_ns, bytes_per_second, iops;
    int64_t reads, read_bytes, writes, written_bytes, late_ns;
} *control;

static struct request {
    uint64_t id;
    int64_t due, offset, size;
    bool is_write;
} queue[QUEUE_LENGTH];
static int64_t accepted, answered;

static int fuse, image, changes;
static int64_t volume_bytes;
static char *is_changed; /* by block */

static void reply(uint64_t id, int error, void *data, size_t size) {
    struct fuse_out_header header = {.len = sizeof header + size, .error = -error, .unique = id};
    struct iovec parts[] = {{&header, sizeof header}, {data, size}};
    require(writev(fuse, parts, 2) >= 0 || errno == ENOENT, "volume: reply"); /* ENOENT: it was cancelled */
}

/* Read each run of blocks from the file that has their newest content. */
static void read_blocks(char *data, int64_t offset, int64_t size) {
    while (size > 0) {
        char changed = is_changed[offset / BLOCK_BYTES];
        int64_t run = BLOCK_BYTES;
        while (run < size && is_changed[(offset + run) / BLOCK_BYTES] == changed)
            run += BLOCK_BYTES;
        require(pread(changed ? changes : image, data, run, offset) == run, "volume: read");
        data += run;
        offset += run;
        size -= run;
    }
}

/* Charge a request against the limits, and return when it is complete. */
static int64_t completion_time(int64_t size) {
    static int64_t busy_until;
    int64_t time = now(), iops = control->iops;
    if (!iops)
        return time;
    busy_until = MAX(busy_until, time - BURST) + MAX(SECOND / iops, SECOND * size / control->bytes_per_second);
    return MAX(time, busy_until) + control->latency_ns;
}

static void enqueue(uint64_t id, int64_t offset, int64_t size, bool is_write) {
    require(accepted - answered < QUEUE_LENGTH, "volume: too many requests");
    require(offset % BLOCK_BYTES == 0 && size % BLOCK_BYTES == 0, "volume: unaligned request");
    queue[accepted++ % QUEUE_LENGTH] = (struct request){id, completion_time(size), offset, size, is_write};
}

static void accept_read(uint64_t id, struct fuse_read_in *in) {
    enqueue(id, in->offset, in->size, false);
    /* If the real disk must be read, that happens while the request waits. */
    posix_fadvise(is_changed[in->offset / BLOCK_BYTES] ? changes : image, in->offset, in->size, POSIX_FADV_WILLNEED);
    control->reads++;
    control->read_bytes += in->size;
}

static void accept_write(uint64_t id, struct fuse_write_in *in) {
    enqueue(id, in->offset, in->size, true);
    require(pwrite(changes, in + 1, in->size, in->offset) == in->size, "volume: write");
    memset(is_changed + in->offset / BLOCK_BYTES, 1, in->size / BLOCK_BYTES);
    control->writes++;
    control->written_bytes += in->size;
}

/* Answer the requests that are due, and return when to do so again. */
static int64_t answer_due() {
    static char data[REQUEST_BYTES_MAX];
    for (; answered < accepted; answered++) {
        struct request *request = &queue[answered % QUEUE_LENGTH];
        if (request->due > now())
            return request->due;
        struct fuse_write_out written = {.size = request->size};
        if (!request->is_write)
            read_blocks(data, request->offset, request->size);
        control->late_ns += now() - request->due;
        if (request->is_write)
            reply(request->id, 0, &written, sizeof written);
        else
            reply(request->id, 0, data, request->size);
    }
    return now() + SECOND;
}

static void handle(struct fuse_in_header *header) {
    void *body = header + 1;
    switch (header->opcode) {
    case FUSE_INIT: {
        struct fuse_init_out out = {
            .major = 7,
            .minor = 31,
            .flags = FUSE_ASYNC_READ | FUSE_ASYNC_DIO | FUSE_BIG_WRITES | FUSE_MAX_PAGES,
            .max_background = QUEUE_LENGTH / 4,
            .congestion_threshold = QUEUE_LENGTH / 4,
            .max_write = REQUEST_BYTES_MAX,
            .max_pages = REQUEST_BYTES_MAX / getpagesize(),
        };
        reply(header->unique, 0, &out, sizeof out);
        break;
    }
    case FUSE_GETATTR: {
        struct fuse_attr attributes = {.ino = 1, .size = volume_bytes, .mode = S_IFREG | 0600, .nlink = 1};
        struct fuse_attr_out out = {.attr_valid = INT32_MAX, .attr = attributes};
        reply(header->unique, 0, &out, sizeof out);
        break;
    }
    case FUSE_OPEN: {
        struct fuse_open_out out = {};
        reply(header->unique, 0, &out, sizeof out);
        break;
    }
    case FUSE_READ:
        accept_read(header->unique, body);
        break;
    case FUSE_WRITE:
        accept_write(header->unique, body);
        break;
    case FUSE_FORGET:
    case FUSE_INTERRUPT:
        break; /* these take no reply */
    default:
        reply(header->unique, ENOSYS, nullptr, 0);
    }
}

int main(int count, char **arguments) {
    require(count == 5, "usage: volume FUSE CONTROL IMAGE CHANGES");
    end_with_parent();
    fuse = atoi(arguments[1]);
    control = mmap(nullptr, sizeof *control, PROT_READ | PROT_WRITE, MAP_SHARED, atoi(arguments[2]), 0);
    image = atoi(arguments[3]);
    changes = atoi(arguments[4]);
    volume_bytes = lseek(image, 0, SEEK_END);
    is_changed = calloc(volume_bytes / BLOCK_BYTES, 1);
    size_t message_bytes = REQUEST_BYTES_MAX + FUSE_MIN_READ_BUFFER;
    struct fuse_in_header *message = malloc(message_bytes);
    require(control != MAP_FAILED && is_changed && message, "volume: memory");

    struct pollfd input = {.fd = fuse, .events = POLLIN};
    for (;;) {
        int64_t next_due = answer_due();
        if (read(fuse, message, message_bytes) > 0)
            handle(message);
        else if (errno == ENODEV)
            return 0; /* it was unmounted */
        else
            wait_for_input(&input, 1, next_due);
    }
}
