//! Which records may run at once, and in which order.
//!
//! The unit is a lane: records that run one after the other on one connection, in the order of arrival. Records with
//! the same key share a lane, so that the second copy of a message waits for the first. On a FIFO queue, records of the
//! same message group share a lane too.

use crate::batch::prepare::Job;
use crate::batch::turns::SUSPECT_FROM;
use crate::record::message::receive_count;
use lambda_inbox_store::Key;
use std::cmp::Reverse;
use std::collections::{HashMap, VecDeque};
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;

pub(crate) struct Lane {
    pub(crate) jobs: Vec<Job>,
}

/// Puts records with the same key or the same message group into one lane.
///
/// Lanes with the highest receive count come first. Otherwise a batch that runs out of time could leave the same
/// records behind each time, until they land in the dead-letter queue untouched. But records received [`SUSPECT_FROM`]
/// times or more come last, in random order: one that never ends must not take the time of the same others each time.
pub(crate) fn lanes(jobs: Vec<Job>) -> VecDeque<Lane> {
    let mut lanes: Vec<Vec<Job>> = Vec::new();
    let mut by_key: HashMap<Key, usize> = HashMap::new();
    let mut by_group: HashMap<Arc<str>, usize> = HashMap::new();
    for job in jobs {
        let key = job
            .prepared
            .as_ref()
            .ok()
            .map(|prepared| prepared.entry.key.clone());
        let of_key = key.as_ref().and_then(|key| by_key.get(key).copied());
        let of_group = job
            .group
            .as_ref()
            .and_then(|group| by_group.get(group).copied());
        let lane = match (of_key, of_group) {
            (Some(a), Some(b)) if a != b => {
                let (into, from) = (a.min(b), a.max(b));
                merge(&mut lanes, into, from);
                let known = by_key.values_mut().chain(by_group.values_mut());
                known
                    .filter(|lane| **lane == from)
                    .for_each(|lane| *lane = into);
                into
            }
            (Some(lane), _) | (None, Some(lane)) => lane,
            (None, None) => {
                lanes.push(Vec::new());
                lanes.len() - 1
            }
        };
        by_key.extend(key.map(|key| (key, lane)));
        by_group.extend(job.group.clone().map(|group| (group, lane)));
        if let Some(lane) = lanes.get_mut(lane) {
            lane.push(job);
        }
    }
    lanes.retain(|jobs| !jobs.is_empty());
    let mut lanes: Vec<Lane> = lanes.into_iter().map(|jobs| Lane { jobs }).collect();
    let random = RandomState::new();
    lanes.sort_by_cached_key(|lane| {
        let receives = lane.jobs.iter().map(receives).max().unwrap_or_default();
        let position = lane.jobs.first().map(|job| job.position);
        if receives < SUSPECT_FROM {
            (false, Reverse(receives), 0)
        } else {
            (true, Reverse(0), random.hash_one(position))
        }
    });
    lanes.into()
}

fn merge(lanes: &mut [Vec<Job>], into: usize, from: usize) {
    let moved = lanes.get_mut(from).map(std::mem::take).unwrap_or_default();
    if let Some(lane) = lanes.get_mut(into) {
        lane.extend(moved);
        lane.sort_by_key(|job| job.position);
    }
}

fn receives(job: &Job) -> u32 {
    let prepared = job.prepared.as_ref();
    prepared.map_or(0, |prepared| receive_count(&prepared.record).get())
}
