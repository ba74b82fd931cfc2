#ifndef AVIARY_CZLIB_SHIM_H
#define AVIARY_CZLIB_SHIM_H

#include <zlib.h>

#endif
