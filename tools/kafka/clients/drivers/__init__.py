"""One module for each client, with the same two functions.

`produce(bootstrap, topic, records)` returns when the broker has acknowledged every record.
`consume(member)` reports to the member until the member is stopping, and then closes the consumer.
A driver sets only the bootstrap servers, the group, and that a new group starts at the beginning.
"""
