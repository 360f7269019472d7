//! Steers `shim.c` through a file of four numbers, which the processes have mapped.

use anyhow::Result;
use std::fs::Permissions;
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::path::Path;
use tempfile::NamedTempFile;

pub(crate) const LIBRARY: &str = "shim.so";

/// In the order of `cells` in `shim.c`.
#[derive(Clone, Copy)]
pub(crate) enum Cell {
    Seconds,
    ShiftedReads,
    Disk,
    RefusedWrites,
}

/// The values of [`Cell::Disk`].
pub(crate) enum Disk {
    HasRoom,
    NoFileGrows,
    NoWrite,
}

pub(crate) struct Shim(NamedTempFile);

impl Shim {
    /// `folder` has the library.
    pub(crate) fn new(folder: &Path) -> Result<Self> {
        let file = NamedTempFile::new_in(folder)?;
        file.as_file().set_len(4 * 8)?;
        // Postgres may run as another user. Nobody else knows the file's name.
        file.as_file()
            .set_permissions(Permissions::from_mode(0o666))?;
        Ok(Self(file))
    }

    pub(crate) fn variables(&self) -> [(&'static str, String); 2] {
        let path = self.0.path();
        [
            (
                "LD_PRELOAD",
                path.with_file_name(LIBRARY).display().to_string(),
            ),
            ("TORTURE_SHIM", path.display().to_string()),
        ]
    }

    pub(crate) fn get(&self, cell: Cell) -> Result<i64> {
        let mut bytes = [0; 8];
        self.0
            .as_file()
            .read_exact_at(&mut bytes, cell as u64 * 8)?;
        Ok(i64::from_ne_bytes(bytes))
    }

    pub(crate) fn set(&self, cell: Cell, value: i64) -> Result<()> {
        Ok(self
            .0
            .as_file()
            .write_all_at(&value.to_ne_bytes(), cell as u64 * 8)?)
    }

    pub(crate) fn advance(&self, seconds: i64) -> Result<()> {
        self.set(Cell::Seconds, self.get(Cell::Seconds)? + seconds)
    }
}
