/** Our client against misbehaving servers. `test/gateway/nbd` covers correct ones. */
import { createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { ArchipelagoError } from '../../src/base/index.ts';
import { NbdClient } from '../../src/nbd/client.ts';
import * as nbd from '../../src/nbd/protocol.ts';
import { RamVolume } from '../gateway/nbd/ram-device.ts';
import { noise, scratchDirectory, serve, uint32, until } from '../gateway/nbd/support.ts';
import { longOnly } from '../support/long-only.ts';

const MIB = 1024 * 1024;
const GREETING = Buffer.concat([Buffer.from('NBDMAGICIHAVEOPT'), Buffer.from([0, 3])]);

/** A scripted server. It sends the next of `script` each time it receives data. */
async function scriptedServer(script: readonly Buffer[]): Promise<{ socket: string; exportName: string }> {
  const socket = join(scratchDirectory(), 's');
  const clients: Socket[] = [];
  const server = createServer((client) => {
    clients.push(client);
    client.on('error', () => client.destroy());
    client.write(GREETING);
    const left = [...script];
    client.on('data', () => {
      const next = left.shift();
      if (next === undefined) client.end();
      else client.write(next);
    });
  });
  await new Promise<void>((resolve) => server.listen(socket, resolve));
  onTestFinished(() => {
    for (const client of clients) client.destroy();
    server.close();
  });
  return { socket, exportName: 'v' };
}

const optionReply = (option: number, type: number, data: Uint8Array = new Uint8Array(0)): Buffer =>
  Buffer.concat([
    uint32(nbd.OPTION_REPLY_MAGIC_HIGH),
    uint32(nbd.OPTION_REPLY_MAGIC_LOW),
    uint32(option),
    uint32(type),
    uint32(data.length),
    data,
  ]);

const EXPORT = optionReply(
  nbd.OPT_GO,
  nbd.REP_INFO,
  Buffer.concat([Buffer.alloc(2 + 4), uint32(MIB), Buffer.from([0, nbd.TRANSMIT_HAS_FLAGS])]),
);
const PLAIN = [
  // The client's flags and its first option may arrive together or separately. This replies to the option in both
  // cases.
  optionReply(nbd.OPT_STRUCTURED_REPLY, nbd.REP_ERR_UNSUP),
  Buffer.concat([EXPORT, optionReply(nbd.OPT_GO, nbd.REP_ACK)]),
];

it.each([
  ['another protocol', Buffer.from('SSH-2.0-OpenSSH_9.2p1 Debian'), 'unavailable', /is not an NBD server/],
  [
    'the old handshake',
    Buffer.from('NBDMAGIC\0\0\x42\x02\x81\x86\x12\x53\0\0'),
    'unsupported-version',
    /does not support fixed newstyle/,
  ],
] as const)('%s gets its own error', async (_what, greeting, code, message) => {
  const socket = join(scratchDirectory(), 's');
  const server = createServer((client) => client.end(greeting));
  await new Promise<void>((resolve) => server.listen(socket, resolve));
  onTestFinished(() => {
    server.close();
  });
  const error = await NbdClient.connect({ socket, exportName: 'v' }).catch((failure: unknown) => failure);
  expect(error).toMatchObject({ code, message: expect.stringMatching(message) });
});

it.each([
  ['unknown', nbd.REP_ERR_UNKNOWN, 'not-found'],
  ['refused by policy', nbd.REP_ERR_POLICY, 'forbidden'],
  ['for TLS only', nbd.REP_ERR_TLS_REQD, 'forbidden'],
  ['shutting down', nbd.REP_ERR_SHUTDOWN, 'unavailable'],
  ['too old for GO', nbd.REP_ERR_UNSUP, 'unsupported-version'],
  ['failing otherwise', 0x8000_1234, 'io-error'],
])('an export that is %s gets its own error', async (_what, type, code) => {
  const target = await scriptedServer([PLAIN[0]!, optionReply(nbd.OPT_GO, type, Buffer.from('said so'))]);
  await expect(NbdClient.connect(target)).rejects.toMatchObject({ code, message: expect.stringContaining('said so') });
});

it.each([
  ['a wrong magic', Buffer.alloc(16), /magic 0/],
  [
    'a structured reply that was not agreed on',
    Buffer.concat([uint32(nbd.STRUCTURED_REPLY_MAGIC), Buffer.alloc(16)]),
    /magic 668e33ef/,
  ],
  [
    'a reply with an unknown cookie',
    Buffer.concat([uint32(nbd.SIMPLE_REPLY_MAGIC), Buffer.alloc(4), Buffer.alloc(8, 9)]),
    /unknown cookie/,
  ],
])('%s breaks the connection, and all requests fail', async (_what, reply, message) => {
  const client = await NbdClient.connect(await scriptedServer([...PLAIN, reply]));
  const failures = await Promise.all(
    [client.read(0, 10), client.read(10, 10)].map((each) => each.catch((error: unknown) => error)),
  );
  for (const failure of failures)
    expect(failure).toMatchObject({ code: 'io-error', message: expect.stringMatching(message) });
  await expect(client.read(0, 1)).rejects.toMatchObject({ code: 'io-error' });
  await client.close();
});

/** Connects to a server that replies to the first request with one chunk for each list of 32-bit words. */
async function connectForChunks(type: number, payloads: number[][]): Promise<NbdClient> {
  const context = Buffer.concat([uint32(1), Buffer.from(nbd.BASE_ALLOCATION)]);
  const chunks = payloads.flatMap((words, place) => {
    const flags = place === payloads.length - 1 ? nbd.REPLY_FLAG_DONE : 0;
    return [nbd.STRUCTURED_REPLY_MAGIC, (flags << 16) | type, 0, 1, 4 * words.length, ...words];
  });
  const script = [
    [optionReply(nbd.OPT_STRUCTURED_REPLY, nbd.REP_ACK)],
    [
      optionReply(nbd.OPT_SET_META_CONTEXT, nbd.REP_META_CONTEXT, context),
      optionReply(nbd.OPT_SET_META_CONTEXT, nbd.REP_ACK),
    ],
    [PLAIN[1]!],
    chunks.map(uint32),
  ];
  return NbdClient.connect(await scriptedServer(script.map((parts) => Buffer.concat(parts))));
}

it('the chunks of a read may have any order, but must not overlap', async () => {
  const read = async (...offsets: number[]) => {
    const payloads = offsets.map((offset) => [0, offset, offset]);
    return (await connectForChunks(nbd.REPLY_OFFSET_DATA, payloads)).read(0, 12);
  };
  expect(await read(8, 0, 4)).toEqual(Buffer.concat([0, 4, 8].map(uint32)));
  await expect(read(8, 0, 0)).rejects.toMatchObject({ code: 'io-error' });
});

it.each([
  ['an empty extent', [0]],
  ['two lists for one context', [512, 512]],
])('a block status with %s is refused', async (_what, lengths) => {
  const payloads = lengths.map((length) => [1, length, 0]);
  const client = await connectForChunks(nbd.REPLY_BLOCK_STATUS, payloads);
  await expect(client.extents(0, MIB)).rejects.toMatchObject({ code: 'io-error' });
});

it('a maximum payload below a sector is refused', async () => {
  const sizes = Buffer.concat([Buffer.of(0, nbd.INFO_BLOCK_SIZE), ...[1, 1, 1].map(uint32)]);
  const go = Buffer.concat([optionReply(nbd.OPT_GO, nbd.REP_INFO, sizes), PLAIN[1]!]);
  await expect(NbdClient.connect(await scriptedServer([PLAIN[0]!, go]))).rejects.toMatchObject({ code: 'io-error' });
});

it('requests in flight fail when the server disconnects', async () => {
  const client = await NbdClient.connect(await scriptedServer(PLAIN));
  await expect(client.read(0, 10)).rejects.toMatchObject({
    code: 'unavailable',
    message: expect.stringContaining('closed the connection'),
  });
});

it('a missing listener and an aborted signal give clear errors', async () => {
  const socket = join(scratchDirectory(), 'none');
  await expect(NbdClient.connect({ socket, exportName: 'v' })).rejects.toMatchObject({ code: 'unavailable' });
  await expect(NbdClient.connect({ socket, exportName: 'v' }, { signal: AbortSignal.abort() })).rejects.toMatchObject({
    code: 'unavailable',
  });
  let complete: () => void = () => undefined;
  const volume = new RamVolume(MIB, {
    schedule: (work) => {
      complete = work;
    },
  });
  const { uri } = await serve({ v: volume });
  const abort = new AbortController();
  const client = await NbdClient.connect(uri('v'), { signal: abort.signal });
  const reading = client.read(0, 10).catch((error: unknown) => error);
  await until(() => volume.inFlight === 1);
  abort.abort();
  expect(await reading).toMatchObject({ code: 'unavailable', message: 'stopped' });
  complete();
});

longOnly(it)("requests above the server's maximum size are split", async () => {
  const volume = new RamVolume(80 * MIB);
  const { uri } = await serve({ v: volume });
  const client = await NbdClient.connect(uri('v'));
  const data = noise(70 * MIB + 5, 3);
  await client.write(3, data);
  expect(volume.submitted).toBe(3);
  expect(data.equals(await client.read(3, data.length))).toBe(true);
});

it('device errors are returned with their code and message', async () => {
  const volume = new RamVolume(MIB);
  const { uri } = await serve({ v: volume });
  const client = await NbdClient.connect(uri('v'));
  volume.failure = new ArchipelagoError('no-space', 'the store is full');
  await expect(client.read(0, 1)).rejects.toMatchObject({
    code: 'no-space',
    message: expect.stringContaining('the store is full'),
  });
  await expect(client.write(0, Buffer.alloc(1))).rejects.toMatchObject({ code: 'no-space' });
  await expect(client.extents(0, 1)).rejects.toMatchObject({ code: 'no-space' });
  volume.failure = null;
  await client.write(0, Buffer.alloc(1));
});

it('changes ranges of any alignment, also concurrently, on an export with a minimum block size', async () => {
  const volume = new RamVolume(16 * 1024, { minBlockBytes: 512, schedule: (run) => setImmediate(run) });
  const expected = noise(volume.bytes.length, 1);
  volume.bytes.set(expected);
  const { path } = await serve({ disk: volume });
  const client = await NbdClient.connect({ socket: path, exportName: 'disk' });
  const bounds = [1, 7, 9, 512, 600, 1100, 3000, 3072, 4096, 5000, 9000, 16_383, 16_384];
  const changes = bounds.slice(1).map((end, index) => {
    const start = bounds[index]!;
    const data = index % 3 === 2 ? null : noise(end + 4, index).subarray(start, end);
    expected.fill(data ?? 0, start, end);
    return data === null ? client.zero(start, end - start) : client.write(start, data);
  });
  await Promise.all(changes);
  expect(expected.equals(volume.bytes)).toBe(true);
  await expect(client.write(16_380, Buffer.alloc(5))).rejects.toMatchObject({ code: 'no-space' });
  await client.close();
});
