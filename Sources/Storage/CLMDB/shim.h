#ifndef AVIARY_CLMDB_SHIM_H
#define AVIARY_CLMDB_SHIM_H

#include <errno.h>
#include <lmdb.h>

#endif
