"""The checker accepts the histories that are right, and rejects each kind of wrong one."""

import unittest
from dataclasses import replace

from checker import Ledger, View, Write, contradictions


def records(*numbers):
    return dict.fromkeys(numbers, 7)


class LedgerTests(unittest.TestCase):
    def setUp(self):
        """Write N is sent at second N. Version 1 confirms those up to 3."""
        self.ledger = Ledger()
        self.ledger.writes = [Write(n, 7, n, n + 0.5, "1" if n <= 3 else "2") for n in range(1, 10)]

    def expect(self, words, found):
        [fault] = self.ledger.judge(found, 10)
        self.assertIn(words, fault)

    def test_unconfirmed_writes_may_be_there_or_not(self):
        self.assertEqual(self.ledger.judge(records(1, 2, 99), 3.2), [])

    def test_lost_write(self):
        self.expect("1 of 9 confirmed writes are lost", records(*range(1, 9)))

    def test_damaged_write(self):
        self.expect("another content", records(*range(1, 10)) | {4: 8})

    def test_restore_excuses_only_the_time_since_the_backup(self):
        self.ledger.go_back(self.ledger.snapshot(3, 4), 7, 8)
        self.assertEqual(self.ledger.judge(records(1, 2, 8, 9), 10), [])
        self.expect("lost (numbers 2 to 2)", records(1, 8, 9))
        self.expect("lost (numbers 8 to 8)", records(1, 2, 9))

    def test_restore_that_changed_nothing(self):
        self.ledger.go_back(self.ledger.snapshot(3, 4), 7, 8)
        self.expect("undone (numbers 5 to 6)", records(*range(1, 10)))

    def test_rollback_owes_the_last_write_of_the_earlier_version(self):
        self.ledger.go_back(self.ledger.snapshot(2, 5, of_version="1"), 7, 8)
        self.expect("lost (numbers 3 to 3)", records(1, 2, 8, 9))

    def test_later_backup_brings_back_what_a_rollback_gave_up(self):
        backup = self.ledger.snapshot(4, 4)
        self.ledger.go_back(self.ledger.snapshot(2, 2), 5, 6)
        self.ledger.go_back(backup, 8, 9)
        self.expect("lost (numbers 2 to 3)", records(1, 9))

    def test_write_that_survived_a_restore_is_owed_again(self):
        self.ledger.go_back(self.ledger.snapshot(3, 4), 7, 8)
        self.assertEqual(self.ledger.judge(records(1, 2, 3, 8, 9), 10), [])
        self.expect("lost (numbers 3 to 3)", records(1, 2, 8, 9))


class ViewTests(unittest.TestCase):
    well = View({"db": {"state": "running", "node": "pi1"}}, [], {"db": True}, {"db": ["pi1"]})
    dark = View({"db": {"state": "pending", "reason": "waits for pi1"}}, [{"id": "silent/pi1"}], {"db": False}, {}, {"pi1"})

    def test_true_views(self):
        for view in (self.well, self.dark, View({}, [], {"db": False}, {}, removed={"db"})):
            self.assertEqual(contradictions(view), [])

    def test_false_views(self):
        for words, view in {
            "does not answer, and ps says running": replace(self.well, answers={"db": False}),
            "answers, and ps says not listed": replace(self.well, rows={}),
            "runs on ['pi1', 'pi2']": replace(self.well, containers={"db": ["pi1", "pi2"]}),
            "doctor says that it doesn't work": replace(self.well, problems=[{"id": "failed/db"}]),
            "pi1 is away": replace(self.dark, problems=[]),
            "doctor names neither": replace(self.dark, rows={"db": {"state": "pending"}}),
        }.items():
            self.assertIn(words, contradictions(view)[0])


if __name__ == "__main__":
    unittest.main()
