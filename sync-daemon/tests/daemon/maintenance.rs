//! Reclaiming space, full disks and copied data directories.
