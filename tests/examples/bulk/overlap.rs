//! Two environments get batches that have sales, and items, in common, at the same time.

use std::time::Duration;

use lambda_inbox_testkit::event::event;
use lambda_inbox_tests::{NONE, WAITING, failures};
use serde_json::Value;
use sqlx::Connection;

use super::batch::{good, record};
use super::sale::{ITEMS, id, item};
use super::stock::{CLAIM_WAIT, Function, assert_booked_once, lock_item};

/// Of a batch.
const SIZE: usize = 400;
const HALF: usize = SIZE / 2;
/// Of a batch in which the inbox looks for each busy sale, which takes many claims.
const FEW: usize = 100;

#[tokio::test]
async fn batches_that_overlap_count_each_sale_once_and_lose_none() {
    for function in Function::BOTH {
        let context = format!("{function:?}");
        let mut world = function.world().await;
        let mut left = function.start(&world).await;
        let mut right = function.start(&world).await;
        for round in 0..5 {
            let start = round * 3 * HALF;
            let first = good(start..start + SIZE);
            // In the other order, and half of it in both.
            let second = (start + HALF..start + HALF + SIZE).rev();
            let second = event(second.map(record));
            let both = tokio::join!(left.invoke(&first), right.invoke(&second));
            // A sale that the other one had under way may come back, and is then done.
            for (event, response) in [(&first, both.0), (&second, both.1)] {
                if failures(&response) != NONE {
                    assert_eq!(failures(&left.invoke(event).await), NONE, "{context}");
                }
            }
            assert_booked_once(&mut world, 0..start + 3 * HALF, &context).await;
        }
    }
}

#[tokio::test]
async fn a_sale_that_another_delivery_has_under_way_goes_back_and_holds_up_no_other() {
    for function in Function::BOTH {
        let context = format!("{function:?}");
        let mut world = function.world().await;
        let mut left = function.start(&world).await;
        let mut right = function.start(&world).await;
        let mut other = world.database.connect().await.unwrap();
        let mut lock = other.begin().await.unwrap();
        lock_item(&mut lock, &item(0)).await;

        let is_shared = |n: &usize| n.is_multiple_of(ITEMS);
        let shared: Vec<usize> = (0..FEW).filter(is_shared).collect();
        let under_way: Value = good(shared.clone());
        let all = good(0..FEW);
        let meanwhile = async {
            world.wait_for_rows(WAITING, 1).await;
            let reported = failures(&right.invoke(&all).await);
            let expected: Vec<String> = shared.iter().map(|n| id(*n)).collect();
            assert_eq!(reported, expected, "{context}");
            let others = (0..FEW).filter(|n| !is_shared(n));
            assert_booked_once(&mut world, others, &context).await;
            lock.rollback().await.unwrap();
        };
        let (response, ()) = tokio::join!(left.invoke(&under_way), meanwhile);
        assert_eq!(failures(&response), NONE, "{context}");
        assert_eq!(failures(&right.invoke(&all).await), NONE, "{context}");
        assert_booked_once(&mut world, 0..FEW, &context).await;
    }
}

/// Only a claim's wait is short. What the effect waits for is no other delivery.
#[tokio::test]
async fn a_batch_that_waits_for_a_locked_item_is_booked_when_it_is_free() {
    for function in Function::BOTH {
        let context = format!("{function:?}");
        let mut world = function.world().await;
        let mut process = function.start(&world).await;
        let mut other = world.database.connect().await.unwrap();
        let mut lock = other.begin().await.unwrap();
        lock_item(&mut lock, &item(7)).await;

        let unlock = async {
            world.wait_for_rows(WAITING, 1).await;
            tokio::time::sleep(2 * CLAIM_WAIT + Duration::from_millis(100)).await;
            lock.rollback().await.unwrap();
        };
        let event = good(0..SIZE);
        let (response, ()) = tokio::join!(process.invoke(&event), unlock);
        assert_eq!(failures(&response), NONE, "{context}");
        assert_booked_once(&mut world, 0..SIZE, &context).await;
    }
}
