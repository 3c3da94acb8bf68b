// The clock and the wait for sockets. Go's own timers and poller would round each arrival to a millisecond, and its
// scheduler would wake further threads around each system call.

package main

import (
	"syscall"
	"time"
	"unsafe"
)

const (
	sysEpollPwait2 = 441 // on all architectures but MIPS
	clockMonotonic = 1
	timerSlack     = time.Microsecond
)

var (
	epoll    = must(syscall.EpollCreate1(syscall.EPOLL_CLOEXEC))
	handlers = map[int32]func(){}
	events   [256]syscall.EpollEvent

	clockAtStart, startTime = readClock(), time.Now()
)

func readClock() int64 {
	var reading syscall.Timespec
	syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, clockMonotonic, uintptr(unsafe.Pointer(&reading)), 0)
	return reading.Nano()
}

// now returns CLOCK_MONOTONIC without a system call, so that a trace can be laid beside other processes' times.
func now() int64 {
	return clockAtStart + int64(time.Since(startTime))
}

// sharpenTimers keeps the kernel from ending this thread's waits up to 50 µs late.
func sharpenTimers() {
	syscall.RawSyscall(syscall.SYS_PRCTL, syscall.PR_SET_TIMERSLACK, uintptr(timerSlack), 0)
}

// watch has poll call the handler whenever the descriptor can be read.
func watch(descriptor int, handler func()) {
	handlers[int32(descriptor)] = handler
	event := syscall.EpollEvent{Events: syscall.EPOLLIN, Fd: int32(descriptor)}
	check(syscall.EpollCtl(epoll, syscall.EPOLL_CTL_ADD, descriptor, &event))
}

func closeWatched(descriptor int) {
	delete(handlers, int32(descriptor))
	check(syscall.EpollCtl(epoll, syscall.EPOLL_CTL_DEL, descriptor, nil))
	check(syscall.Close(descriptor))
}

// poll waits at most so many nanoseconds for events, and handles them. A signal ends the wait early.
func poll(nanoseconds int64) {
	timeout := syscall.NsecToTimespec(nanoseconds)
	count, _, errno := syscall.RawSyscall6(sysEpollPwait2, uintptr(epoll),
		uintptr(unsafe.Pointer(&events)), uintptr(len(events)), uintptr(unsafe.Pointer(&timeout)), 0, 0)
	if errno == syscall.EINTR {
		return
	}
	if errno != 0 {
		check(errno)
	}
	for _, event := range events[:count] {
		handlers[event.Fd]()
	}
}
