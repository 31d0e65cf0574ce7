"""One module for each client, with the same functions.

`produce(bootstrap, topic, records)` returns when the broker has acknowledged every record.
`consume(member)` reports to the member until the member is stopping, and then closes the consumer.
A driver sets only the bootstrap servers, the group, that a new group starts at the beginning, and
the isolation level if the member asks for committed records.

`transact(bootstrap, topic, records)` gives each record a transaction, which it aborts if the key is
`abort`. The transaction also stores the record's offset for the group `TOPIC-progress`.
"""
