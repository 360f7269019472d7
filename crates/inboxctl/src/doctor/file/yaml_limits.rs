//! Limits the depth and size of YAML. An alias (`*a`) is replaced by a copy of the node with that
//! anchor (`&a`), so a short file can overflow the stack or exhaust the memory.

use saphyr_parser::Event;
use std::collections::HashMap;

/// The maximum nesting depth, which matches the JSON parser's limit.
const DEPTH_MAX: usize = 128;

/// The limit for all copies. The loader only limits their nodes, not the length of their strings.
const COPIED_MIB_MAX: usize = 8;

/// An estimate of the memory that a node takes, apart from its text.
const NODE_BYTES: usize = 64;

/// The anchor of a node that has none.
const NO_ANCHOR: usize = 0;

/// The depth and size of a node, once its aliases are replaced.
#[derive(Clone, Copy, Default)]
struct Extent {
    depth: usize,
    bytes: usize,
}

/// Measures a file from the parser's events.
#[derive(Default)]
pub(super) struct Limits {
    /// The anchors of the mappings and sequences that are still open.
    open_anchors: Vec<usize>,
    extents: HashMap<usize, Extent>,
    copied_bytes: usize,
}

impl Limits {
    /// Fails if loading this event would exceed a limit.
    pub(super) fn check(&mut self, event: &Event<'_>) -> Result<(), String> {
        let mut node = Extent {
            depth: 0,
            bytes: NODE_BYTES,
        };
        match event {
            Event::MappingStart(anchor, tag) | Event::SequenceStart(anchor, tag) => {
                node.bytes += tag.as_ref().map_or(0, |tag| tag.suffix.len());
                self.open_anchors.push(*anchor);
            }
            Event::Scalar(text, _, anchor, tag) => {
                node.bytes += text.len() + tag.as_ref().map_or(0, |tag| tag.suffix.len());
                self.extents.insert(*anchor, node);
            }
            Event::Alias(anchor) => {
                node = self.extents.get(anchor).copied().unwrap_or(node);
                self.copied_bytes += node.bytes;
            }
            Event::MappingEnd | Event::SequenceEnd => {
                self.open_anchors.pop();
                return Ok(());
            }
            Event::Nothing
            | Event::StreamStart
            | Event::StreamEnd
            | Event::DocumentStart(_)
            | Event::DocumentEnd => return Ok(()),
        }
        for &anchor in self.open_anchors.iter().rev() {
            node.depth += 1;
            if anchor != NO_ANCHOR {
                let extent = self.extents.entry(anchor).or_default();
                extent.depth = extent.depth.max(node.depth);
                extent.bytes += node.bytes;
                // The loader keeps a copy of each node that has an anchor.
                self.copied_bytes += node.bytes;
            }
        }
        if node.depth > DEPTH_MAX {
            Err(format!("nested too deeply (more than {DEPTH_MAX} levels)"))
        } else if self.copied_bytes > COPIED_MIB_MAX * 1024 * 1024 {
            Err(format!(
                "its aliases expand to more than {COPIED_MIB_MAX} MiB"
            ))
        } else {
            Ok(())
        }
    }
}
