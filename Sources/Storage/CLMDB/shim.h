#ifndef AVIARY_CLMDB_SHIM_H
#define AVIARY_CLMDB_SHIM_H

#include <errno.h>
#include <fcntl.h>
#include <lmdb.h>

// LMDB lets a child process inherit the descriptor of the data file.
static inline int aviary_mdb_close_on_exec(MDB_env *environment) {
    int descriptor;
    int status = mdb_env_get_fd(environment, &descriptor);
    if (status != 0) return status;
    return fcntl(descriptor, F_SETFD, FD_CLOEXEC) == 0 ? 0 : errno;
}

#endif
