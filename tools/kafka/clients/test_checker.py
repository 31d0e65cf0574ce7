"""The checker of the failover test finds each kind of violation."""

from checker import find_violations


def test_complete_log_passes_with_an_unacknowledged_record() -> None:
    assert find_violations([0, 2], [0, 1, 2]) == []


def test_lost_record_is_found() -> None:
    assert find_violations([0, 1, 2], [0, 1]) == ["2 is lost"]


def test_duplicated_record_is_found() -> None:
    assert find_violations([0, 1, 2], [0, 1, 2, 1]) == ["1 is duplicated"]


def test_reordered_record_is_found() -> None:
    assert find_violations([0, 1, 2], [0, 2, 1]) == ["1 follows 2"]
