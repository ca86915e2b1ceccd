/* Stands in for the CUDA runtime of NVIDIA's image: one GPU, unless CUDA_VISIBLE_DEVICES is empty. */
#include <stdlib.h>

int cudaGetDeviceCount(int *count) {
    const char *visible = getenv("CUDA_VISIBLE_DEVICES");
    *count = !visible || *visible;
    return *count ? 0 : 100;
}

const char *cudaGetErrorString(int status) {
    return status ? "no CUDA-capable device is detected" : "no error";
}
