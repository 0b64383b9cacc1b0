/** Both ends of an NBD connection, from the greeting to the end of the stream. */
import assert from 'node:assert/strict';
import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { ArchipelagoError, crc32, EMPTY, type Log, nextTurn, silentLog, Turns } from '../../../src/base/index.ts';
import { listen } from '../../../src/gateway/nbd/adopt.ts';
import { NbdBufferPool } from '../../../src/gateway/nbd/buffers.ts';
import { ClientExports, type ExportRegistry } from '../../../src/gateway/nbd/client-exports.ts';
import { Connection } from '../../../src/gateway/nbd/connection.ts';
import { encodeGreeting, encodeReply } from '../../../src/gateway/nbd/options.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import * as nbd from '../../../src/nbd/protocol.ts';
import { type DeviceDirectory, VolumeCatalog } from '../../../src/volume/index.ts';
import { bigEndian, type Mutator } from '../mutator.ts';
import { checkStream, type Effects } from '../oracle.ts';
import { checkExtents, recordingDevice } from './device.ts';

const RARELY = 0.04;
const pool = new NbdBufferPool(64 << 20);
const REGISTRY: ExportRegistry = {
  ...{ clusterId: 'cluster', catalog: new VolumeCatalog(new Map(), new Map()) },
  current: async (lookUp) => lookUp(true),
};

const join = (...parts: readonly Uint8Array[]) => Buffer.concat(parts);
const withLength = (data: Uint8Array) => join(bigEndian(4, data.length), data);
const streamOf = (mutator: Mutator, messages: Uint8Array[]) =>
  join(...mutator.list(messages, 0.2).map((message) => mutator.bytes(message, RARELY)));

export function fuzzServer(mutator: Mutator): Promise<void> {
  const name = mutator.pick(['v', 'pinned/v/cluster', 'guest/id:1/cluster/1', 'device/v//cluster']);
  const string = (text: string) => withLength(Buffer.from(mutator.text(text, RARELY)));
  const option = (type: number, ...data: Uint8Array[]) =>
    join(Buffer.from('IHAVEOPT'), bigEndian(4, type), withLength(mutator.bytes(join(...data), RARELY)));
  const contexts = (type: number) =>
    option(type, string(name), bigEndian(4, 2), string(nbd.BASE_ALLOCATION), string(`${nbd.DIRTY_BITMAP}s`));
  const info = (type: number) => option(type, string(name), bigEndian(2, 2, nbd.INFO_NAME, nbd.INFO_BLOCK_SIZE));
  const isStructured = mutator.chance(0.7);
  const request = (cookie: number) => {
    const others = [nbd.CMD_FLUSH, nbd.CMD_TRIM, nbd.CMD_CACHE, nbd.CMD_WRITE_ZEROES];
    if (isStructured) others.push(nbd.CMD_BLOCK_STATUS);
    const command = mutator.pick([nbd.CMD_READ, nbd.CMD_WRITE, mutator.pick(others)]);
    const length = mutator.pick([1, 16, 512, 4096, 65_535, 200_000]);
    return join(
      bigEndian(4, nbd.REQUEST_MAGIC),
      bigEndian(2, mutator.number(mutator.below(2), RARELY), mutator.number(command, RARELY)),
      bigEndian(8, cookie, mutator.number(4096 * cookie, RARELY)),
      bigEndian(4, mutator.number(length, RARELY)),
      command === nbd.CMD_WRITE ? Buffer.alloc(length, 'payload') : EMPTY,
    );
  };
  const negotiate = () => [
    option(nbd.OPT_STRUCTURED_REPLY),
    contexts(mutator.pick([nbd.OPT_LIST_META_CONTEXT, nbd.OPT_SET_META_CONTEXT])),
    option(nbd.OPT_SET_META_CONTEXT, string(name), bigEndian(4, 1), string(nbd.BASE_ALLOCATION)),
  ];
  const stream = streamOf(mutator, [
    bigEndian(4, mutator.pick([1, 3])),
    mutator.chance(0.5) ? info(nbd.OPT_INFO) : option(mutator.pick([nbd.OPT_LIST, nbd.OPT_STARTTLS])),
    ...(isStructured ? negotiate() : []),
    mutator.chance(0.8) ? info(nbd.OPT_GO) : option(nbd.OPT_EXPORT_NAME, Buffer.from(name)),
    ...mutator.several(8, request),
  ]);
  return checkStream(mutator, stream, serve);
}

async function serve(pieces: Buffer[], effects: Effects): Promise<void> {
  const sent = { bytes: 0, checksum: 0, isOrdered: true };
  const stream = new Duplex({
    read() {},
    write(bytes: Buffer, _, done) {
      sent.bytes += bytes.length;
      sent.checksum = crc32(bytes, sent.checksum);
      done();
    },
  });
  const destroySoon = () => stream.end(() => stream.destroy());
  const socket = Object.assign(stream, { setNoDelay() {}, setKeepAlive() {}, destroySoon }) as unknown as Socket;
  const device = recordingDevice(effects);
  const extents = (offset: number, length: number) => {
    // Later replies may overtake this one.
    sent.isOrdered = false;
    return device.extents(offset, length);
  };
  const attach = async (name: string) => {
    if (name !== 'v' && name !== 'id:1') throw new ArchipelagoError('not-found', 'there is no such export');
    return { ...device, extents, close: async () => undefined };
  };
  const { promise: closed, resolve } = Promise.withResolvers();
  const connection = new Connection({
    ...{ address: 'fuzz', pool, turns: new Turns(), defer: setImmediate, closed: resolve },
    ...{ clock: null, handshakeTimeoutMs: 0, shared: { heldBytes: 0 } },
    exports: new ClientExports(
      { attach, describe: attach, names: () => ['v'] } as unknown as DeviceDirectory,
      REGISTRY,
    ),
    limits: { maxRequests: 256, maxBytes: Infinity, maxSharedBytes: Infinity },
    log: refusalLog(effects),
  });
  connection.open(listen(socket, connection));
  for (const piece of [...pieces, null]) stream.push(piece);
  await closed;
  await nextTurn();
  assert.equal(pool.taken, 0, 'a connection returns its buffers');
  effects.record(sent.bytes, sent.isOrdered && sent.checksum);
}

/** The handshake catches every exception, so only its log shows one. */
function refusalLog({ refuse }: Effects): Log {
  const log: Log = {
    ...silentLog,
    info: ({ code }: { code?: string }, message) => assert(code !== 'internal' && code !== 'io-error', message),
    warn({ reason = '' }: { reason?: string }, message) {
      assert.match(message, /NBD|export/);
      refuse(new ArchipelagoError('invalid-argument', `${message} ${reason}`));
    },
    child: () => log,
  };
  return log;
}

const READ_BYTES = 24;
const STATUS_BYTES = 8192;

export function fuzzClient(mutator: Mutator): Promise<void> {
  const fields = (width: number, ...values: number[]) =>
    bigEndian(width, ...values.map((value) => mutator.number(value, RARELY)));
  const reply = (option: number, type: number, ...data: Uint8Array[]) =>
    encodeReply(option, type, mutator.bytes(join(...data), RARELY));
  const simple = (cookie: number) => join(bigEndian(4, nbd.SIMPLE_REPLY_MAGIC), fields(4, 0), bigEndian(8, cookie));
  const chunk = (cookie: number, flags: number, type: number, ...data: Uint8Array[]) => {
    const header = [bigEndian(4, nbd.STRUCTURED_REPLY_MAGIC), bigEndian(2, flags), fields(2, type)];
    return join(...header, bigEndian(8, cookie), withLength(mutator.bytes(join(...data), RARELY)));
  };
  const go = [
    reply(nbd.OPT_GO, nbd.REP_INFO, bigEndian(2, nbd.INFO_EXPORT), fields(8, 2 ** 30), bigEndian(2, 1)),
    reply(nbd.OPT_GO, nbd.REP_INFO, bigEndian(2, nbd.INFO_BLOCK_SIZE), fields(4, 1, 4096, 1 << 20)),
    reply(nbd.OPT_GO, mutator.number(nbd.REP_ACK, RARELY)),
  ];
  const messages = mutator.chance(0.2)
    ? [reply(nbd.OPT_STRUCTURED_REPLY, nbd.REP_ERR_UNSUP), ...go, simple(2), simple(1), Buffer.alloc(READ_BYTES)]
    : [
        reply(nbd.OPT_STRUCTURED_REPLY, nbd.REP_ACK),
        reply(nbd.OPT_SET_META_CONTEXT, nbd.REP_META_CONTEXT, bigEndian(4, 1), Buffer.from(nbd.BASE_ALLOCATION)),
        reply(nbd.OPT_SET_META_CONTEXT, nbd.REP_ACK),
        ...go,
        chunk(1, 0, nbd.REPLY_OFFSET_DATA, fields(8, 16), Buffer.from('the last')),
        chunk(1, 0, nbd.REPLY_OFFSET_HOLE, fields(8, 8), fields(4, 8)),
        simple(2),
        chunk(1, 0, nbd.REPLY_OFFSET_DATA, fields(8, 0), Buffer.from('at first')),
        chunk(3, nbd.REPLY_FLAG_DONE, nbd.REPLY_BLOCK_STATUS, fields(4, 1, 4096, 0, STATUS_BYTES, nbd.STATE_ZERO)),
        chunk(1, nbd.REPLY_FLAG_DONE, nbd.REPLY_NONE),
      ];
  return checkStream(mutator, streamOf(mutator, [encodeGreeting(), ...messages]), request);
}

async function request(pieces: Buffer[], { record, refuse }: Effects): Promise<void> {
  const path = `\0archipelago-fuzz-${randomInt(2 ** 47)}`;
  const server = createServer(async (socket) => {
    socket.on('error', () => socket.destroy()).resume();
    for (const piece of pieces) {
      socket.write(piece);
      await nextTurn();
    }
    socket.end();
  }).listen(path);
  try {
    const client = await NbdClient.connect({ socket: path, exportName: 'v' });
    const results = await Promise.allSettled([
      // The content differs between the two runs, which exposes bytes that no reply has filled.
      client.read(0, READ_BYTES, Buffer.alloc(READ_BYTES, pieces.length)),
      client.write(0, Buffer.of(1)),
      client.extents(0, STATUS_BYTES).then((extents) => checkExtents(extents, STATUS_BYTES)),
    ]);
    await client.close();
    assert(client.info.maxPayloadBytes >= Math.min(512, client.sizeBytes), 'a read needs no request for each byte');
    record(client.info);
    for (const result of results) result.status === 'fulfilled' ? record(result.value) : refuse(result.reason);
  } finally {
    await once(server.close(), 'close');
  }
}
