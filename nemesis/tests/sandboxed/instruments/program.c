// Usage: program DIRECTORY IP PORT. See ../instruments.rs.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <assert.h>
#include <elf.h>
#include <errno.h>
#include <fcntl.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/auxv.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/timex.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

static long now_ms(clockid_t clock) {
    struct timespec time;
    assert(clock_gettime(clock, &time) == 0);
    return time.tv_sec * 1000 + time.tv_nsec / 1000000;
}

// Strict loaders, such as that of rustix, require each function to be in the loadable segment.
static void check_vdso(void) {
    char *base = (char *)getauxval(AT_SYSINFO_EHDR);
    Elf64_Ehdr *header = (Elf64_Ehdr *)base;
    Elf64_Phdr *segment = (Elf64_Phdr *)(base + header->e_phoff);
    while (segment->p_type != PT_LOAD) segment++;
    Elf64_Shdr *table = (Elf64_Shdr *)(base + header->e_shoff);
    while (table->sh_type != SHT_DYNSYM) table++;
    Elf64_Sym *symbols = (Elf64_Sym *)(base + table->sh_offset);
    for (size_t index = 0; index < table->sh_size / sizeof *symbols; index++) {
        assert(symbols[index].st_value < segment->p_vaddr + segment->p_filesz);
    }
}

static void read_clocks(void) {
    check_vdso();
    struct timespec raw;
    struct timex state = {0};
    long before = now_ms(CLOCK_REALTIME) / 1000;
    assert(syscall(SYS_clock_gettime, CLOCK_REALTIME, &raw) == 0 && adjtimex(&state) >= 0);
    assert(before <= raw.tv_sec && raw.tv_sec <= state.time.tv_sec);
    assert(state.time.tv_sec <= now_ms(CLOCK_REALTIME) / 1000);
    puts("clocks agree");
}

static void wait_for_a_deadline(void) {
    sem_t semaphore;
    sem_init(&semaphore, 0, 0);
    long end_ms = now_ms(CLOCK_REALTIME) + 20;
    struct timespec deadline = {end_ms / 1000, end_ms % 1000 * 1000000};
    assert(sem_timedwait(&semaphore, &deadline) == -1 && errno == ETIMEDOUT);
    assert(now_ms(CLOCK_REALTIME) >= end_ms);
    puts("wait timed out on time");
}

static void use_a_file(void) {
    time_t before = time(NULL);
    struct stat status;
    int file = open("new", O_CREAT | O_WRONLY, 0600);
    assert(fallocate(file, FALLOC_FL_KEEP_SIZE, 0, 8192) == 0 || errno == EOPNOTSUPP);
    assert(write(file, "hello", 5) == 5 && fsync(file) == 0);
    assert(rename("new", "file") == 0 && stat("file", &status) == 0);
    assert(before <= status.st_mtime && status.st_mtime <= now_ms(CLOCK_REALTIME) / 1000);
    printf("file has %ld bytes and a current time\n", (long)status.st_size);
}

static void ask_the_server(const char *ip, const char *port) {
    struct sockaddr_in address = {AF_INET, htons(atoi(port)), {inet_addr(ip)}};
    char reply[5] = {0};
    int stream = socket(AF_INET, SOCK_STREAM, 0);
    assert(connect(stream, (struct sockaddr *)&address, sizeof address) == 0);
    assert(write(stream, "ping", 4) == 4 && recv(stream, reply, 4, MSG_WAITALL) == 4);
    printf("server sent %s\n", reply);
}

int main(int count, char **arguments) {
    assert(count == 4 && chdir(arguments[1]) == 0);
    read_clocks();
    wait_for_a_deadline();
    use_a_file();
    ask_the_server(arguments[2], arguments[3]);
    printf("child exited with %d\n", WEXITSTATUS(system("exit 7")));
}
