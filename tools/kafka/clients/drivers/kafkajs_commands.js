// The kafkajs side of the tests: `node kafkajs_commands.js COMMAND BOOTSTRAP TOPIC [GROUP]`.
// A record is the JSON array [partition, offset, key, value, headers].
const { deepEqual, ok, rejects } = require('node:assert/strict')
const { readFileSync } = require('node:fs')
const { ConfigResourceTypes, Kafka } = require('kafkajs')

const [command, bootstrap, topic, groupId] = process.argv.slice(2)
const kafka = new Kafka({ brokers: bootstrap.split(',') })

async function produce() {
  const messages = JSON.parse(readFileSync(0, 'utf8')).map(([partition, , key, value, pairs]) => {
    return { partition, key, value, headers: Object.fromEntries(pairs) }
  })
  const producer = kafka.producer()
  await producer.connect()
  await producer.send({ topic, messages })
  await producer.disconnect()
}

async function openTransactional() {
  const producer = kafka.producer({ transactionalId: topic, maxInFlightRequests: 1 })
  await producer.connect()
  return producer
}

async function transact() {
  const producer = await openTransactional()
  for (const [partition, offset, key, value] of JSON.parse(readFileSync(0, 'utf8'))) {
    const transaction = await producer.transaction()
    await transaction.send({ topic, messages: [{ partition, key, value }] })
    const topics = [{ topic, partitions: [{ partition, offset: String(offset) }] }]
    await transaction.sendOffsets({ consumerGroupId: `${topic}-progress`, topics })
    await (key === 'abort' ? transaction.abort() : transaction.commit())
  }
  await producer.disconnect()
}

// A successor commits one record, after a zombie has written those on the standard input.
async function fence() {
  const send = (transaction, value) => transaction.send({ topic, messages: [{ value }] })
  const zombie = await openTransactional()
  const stale = await zombie.transaction()
  for (const [, , , value] of JSON.parse(readFileSync(0, 'utf8'))) await send(stale, value)

  const successor = await openTransactional()
  const current = await successor.transaction()
  await rejects(send(stale, 'late'), { type: 'INVALID_PRODUCER_EPOCH' })
  await rejects(stale.commit(), { type: 'INVALID_PRODUCER_EPOCH' })
  await send(current, 'successor')
  await current.commit()
  await Promise.all([zombie.disconnect(), successor.disconnect()])
}

async function consume() {
  const report = (kind, content) => console.log(kind, JSON.stringify(content))
  const text = bytes => bytes?.toString() ?? null
  const consumer = kafka.consumer({ groupId })
  process.on('SIGTERM', () => consumer.disconnect().then(() => process.exit()))
  // The client restarts after some crashes, which would hide them.
  consumer.on(consumer.events.CRASH, () => (process.exitCode = 1))
  consumer.on(consumer.events.GROUP_JOIN, ({ payload }) => {
    report('assigned', payload.memberAssignment[topic] ?? [])
  })
  await consumer.connect()
  await consumer.subscribe({ topic, fromBeginning: true })
  await consumer.run({
    eachMessage: async ({ partition, message: { offset, key, value, headers } }) => {
      const pairs = Object.entries(headers).map(([name, content]) => [name, text(content)])
      report('record', [partition, Number(offset), text(key), text(value), pairs])
    },
  })
}

async function administerTopic(admin) {
  const resource = { type: ConfigResourceTypes.TOPIC, name: topic }
  const retention = value => [{ name: 'retention.ms', value }]
  const describe = async () => {
    const { topics } = await admin.fetchTopicMetadata({ topics: [topic] })
    const { resources } = await admin.describeConfigs({ resources: [resource] })
    const entry = resources[0].configEntries.find(each => each.configName === 'retention.ms')
    return [topics[0].partitions.length, entry.configValue]
  }

  const topics = [{ topic, numPartitions: 2, configEntries: retention('3600000') }]
  ok(await admin.createTopics({ topics }))
  deepEqual(await describe(), [2, '3600000'])

  await admin.createPartitions({ topicPartitions: [{ topic, count: 3 }] })
  await admin.alterConfigs({ resources: [{ ...resource, configEntries: retention('7200000') }] })
  deepEqual(await describe(), [3, '7200000'])

  await produce()
  await admin.deleteTopicRecords({ topic, partitions: [{ partition: 0, offset: '3' }] })
  const offsets = await admin.fetchTopicOffsets(topic)
  deepEqual(offsets.find(each => each.partition === 0).low, '3')

  await admin.deleteTopics({ topics: [topic] })
  ok(!(await admin.listTopics()).includes(topic))
}

async function administerGroup(admin) {
  const isListed = async () => (await admin.listGroups()).groups.some(g => g.groupId === groupId)

  ok(await isListed())
  deepEqual((await admin.describeGroups([groupId])).groups[0].state, 'Empty')
  const [{ partitions }] = await admin.fetchOffsets({ groupId })
  deepEqual(partitions.map(each => each.offset), ['2', '2', '2', '2'])

  await admin.deleteGroups([groupId])
  ok(!(await isListed()))
}

async function withAdmin(steps) {
  const admin = kafka.admin()
  await admin.connect()
  await steps(admin)
  await admin.disconnect()
}

const commands = {
  produce,
  transact,
  fence,
  consume,
  'administer-topic': () => withAdmin(administerTopic),
  'administer-group': () => withAdmin(administerGroup),
}
// Node exits with 1 if the promise is rejected.
commands[command]()
