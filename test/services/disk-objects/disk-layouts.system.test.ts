/** Clones of objects that unpack to too much, or are no images. */
import { gzipSync } from 'node:zlib';
import { beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { SOCKET_CLIENT } from '../../../src/api/roles.ts';
import type { CloneFormat } from '../../../src/api/volumes/volumes.ts';
import { SharedWork } from '../../../src/daemon/shared-work.ts';
import type { ImageSink } from '../../../src/images/copy.ts';
import { limitedSink, type UnpackLimit } from '../../../src/images/limits.ts';
import { unpackLimits } from '../../../src/services/disk-objects/unpack-limits.ts';
import type { RequestHeaders } from '../../gateway/swift/client.ts';
import { longOnly } from '../../support/long-only.ts';
import { type AccountCluster, newAccountCluster } from '../accounts/account-cluster.ts';

const MIB = 2 ** 20;
const ADMIN = { principal: SOCKET_CLIENT, signal: new AbortController().signal, requestId: 'test' };
const PAGE = '\n<!DOCTYPE html><html><body>404 Not Found</body></html>';

let cluster: AccountCluster;
let anna: RequestHeaders;

beforeEach(async () => {
  cluster = await newAccountCluster();
  anna = await cluster.addUser('demo:anna');
  await cluster.store(anna, { method: 'PUT', path: 'demo/images' });
});

async function upload(name: string, body: string | Uint8Array): Promise<string> {
  await cluster.store(anna, { method: 'PUT', path: `demo/images/${name}`, body });
  return `/demo/images/${name}`;
}

/** Concatenated gzip members are one stream. */
const compressed = (byte: number, mib: number) => Buffer.concat(Array(mib).fill(gzipSync(Buffer.alloc(MIB, byte))));
const unpackedBytes = async () => (await cluster.admin.request('listAccounts'))[0]?.unpackedBytes;

it.each([
  ['data', 0xff, 2],
  ['zeros', 0, 0],
])('unpacking stops when its %s pass the requested size, and releases its blocks', async (_, byte, blocks) => {
  const file = await upload('flash.raw.gz', compressed(byte, 256));
  const writes = vi.spyOn(cluster.blockStore, 'writeBlock');
  await expect(cluster.admin.request('cloneFile', { body: { file, name: 'vm', size: 8 * MIB } })).rejects.toMatchObject(
    {
      code: 'invalid-argument',
    },
  );
  expect([writes.mock.calls.length, cluster.calls.count('keepGenerations'), cluster.calls.count('layOut')]).toEqual([
    blocks,
    1,
    0,
  ]);
});

longOnly(it)('unpacking stops when a compressed image file outgrows the requested size', async () => {
  const file = await upload(
    'disk.qcow2.gz',
    Buffer.concat([gzipSync(Buffer.from('QFI\xfb', 'latin1')), compressed(0, 128)]),
  );
  await expect(cluster.admin.request('cloneFile', { body: { file, name: 'vm', size: MIB } })).rejects.toMatchObject({
    hint: 'request a larger size',
  });
});

longOnly(it)('a clone survives a concurrent smaller one, and is charged until the object is deleted', async () => {
  const file = await upload('disk.raw.gz', Buffer.concat([compressed(1, 4), compressed(0, 4), compressed(1, 4)]));
  const clones = await Promise.allSettled(
    [MIB, 12 * MIB].map((size) => cluster.admin.request('cloneFile', { body: { file, name: `vm${size}`, size } })),
  );
  expect(clones.map(({ status }) => status)).toEqual(['rejected', 'fulfilled']);
  // A large raw image shares its blocks with the disk.
  await cluster.admin.request('cloneFile', {
    body: { file: await upload('large.raw', Buffer.alloc(17 * MIB, 1)), name: 'raw' },
  });
  expect(await unpackedBytes()).toBe(8 * MIB);
  await cluster.store(anna, { method: 'DELETE', path: file.slice(1) });
  expect(await unpackedBytes()).toBe(0);
});

it("without a size, the limits follow from the object's, and scattered bytes count as blocks", async () => {
  const { stream, knownSize, temporaryFile } = unpackLimits('/demo/images/x', MIB, null);
  const limited = (limit: UnpackLimit) =>
    limitedSink({ write: async () => undefined, zero: async () => undefined } as unknown as ImageSink, limit);
  const refusal = { code: 'invalid-argument', hint: expect.stringContaining('--size') };
  for (const [limit, length] of [
    [stream, 2 ** 36],
    [temporaryFile, 2 ** 36],
    [knownSize, 2 ** 44],
  ] as const) {
    const sink = limited(limit);
    for (let offset = 0; offset < 612 * MIB; offset += 4 * MIB) await sink.write(offset, Buffer.alloc(1));
    await expect(sink.write(612 * MIB, Buffer.alloc(1))).rejects.toMatchObject(refusal);
    await sink.zero(0, length + 100 * MIB);
    await expect(sink.zero(1, length + 100 * MIB)).rejects.toMatchObject(refusal);
  }
});

it.each([
  ['x.qcow2', PAGE],
  ['x.img', '<?xml version="1.0"?><Error><Code>AccessDenied</Code></Error>'],
  ['x.qcow2.gz', gzipSync(PAGE)],
])('an error page that was saved as %s is refused, unless it is taken as raw', async (name, body) => {
  const file = await upload(name, body);
  await expect(cluster.admin.request('cloneFile', { body: { file, name: 'vm' } })).rejects.toMatchObject({
    message: `${file} holds HTML or XML, not a disk image`,
  });
  expect(await cluster.admin.request('cloneFile', { body: { file, name: 'vm', format: 'raw' } })).toMatchObject({
    size: 512,
    warnings: [],
  });
});

const clone = (file: string, format: CloneFormat = 'auto') =>
  cluster.admin.request('cloneFile', { body: { file, name: `vm-${format}`, format } });
const TWICE_PACKED = gzipSync(gzipSync(Buffer.alloc(8192, 1)));

it.each([
  ['x.qcow2', Buffer.from('Not Found'), 'raw', '/demo/images/x.qcow2 has a qcow2 file extension'],
  ['x.RAW', TWICE_PACKED, 'gz', '/demo/images/x.RAW looks like gz'],
  ['x.raw.gz', TWICE_PACKED, 'gz', 'the file in /demo/images/x.raw.gz looks like gz'],
] as const)('%s is refused with other content, even after a clone with a format', async (name, body, format, text) => {
  const file = await upload(name, body);
  await expect(clone(file)).rejects.toThrow(text);
  await clone(file, format);
  await expect(clone(file)).rejects.toThrow(text);
});

it.each(['x.img', 'x-12.5', 'x.img.gz'])('the content decides for %s', async (name) => {
  expect(await clone(await upload(name, TWICE_PACKED))).toMatchObject({ size: 8192 });
});

longOnly(it)('a fourth image of an account waits and can be cancelled, and a raw one passes it', async () => {
  for (const name of 'abcde') await upload(name, gzipSync(name));
  const start = (name: string) => {
    const body = { file: `/demo/images/${name}`, name, format: 'auto' } as const;
    return cluster.handlers.cloneFile({ query: { ifMissing: false }, body }, ADMIN);
  };
  const raw = await upload('raw', 'disk');
  const writable = Promise.withResolvers<void>();
  const write = cluster.blockStore.writeBlock.bind(cluster.blockStore);
  const writes = vi
    .spyOn(cluster.blockStore, 'writeBlock')
    .mockImplementation((...call) => writable.promise.then(() => write(...call)));
  const running = ['a', 'b', 'c'].map(start);
  await vi.waitFor(() => expect(writes).toHaveBeenCalledTimes(3), { interval: 1, timeout: 5000 });
  const [cancelled, waiting] = [start('d'), start('e')];
  await vi.waitUntil(() => cancelled.progress && waiting.progress, { interval: 1, timeout: 5000 });
  await clone(raw);
  expect([cancelled.progress?.phase, waiting.progress?.phase]).toEqual(['queued', 'queued']);
  cancelled.cancel();
  await expect(cancelled.result).rejects.toThrow('the clone job was stopped');
  writable.resolve();
  await Promise.all([...running, waiting].map(({ result }) => result));
});

it('the refusal of an image with a backing file names no option of another command', async () => {
  const image = Buffer.alloc(1024);
  image.write('QFI\xfb', 'latin1');
  // The version, the offset and length of the backing file's name, and the cluster bits.
  for (const [at, value] of [
    [4, 2],
    [12, 512],
    [16, 4],
    [20, 16],
  ] as const)
    image.writeUInt32BE(value, at);
  image.write('base', 512);
  await expect(
    cluster.admin.request('cloneFile', { body: { file: await upload('overlay.qcow2', image), name: 'vm' } }),
  ).rejects.toMatchObject({
    message: expect.stringContaining("refers to a backing file, 'base'"),
    hint: expect.stringContaining('qemu-img convert'),
  });
});

it('a cancelled clone stops unpacking, releases its blocks and creates no volume', async () => {
  const body = { file: await upload('disk.raw.gz', compressed(1, 256)), name: 'vm', format: 'auto' } as const;
  const job = cluster.handlers.cloneFile({ query: { ifMissing: false }, body }, ADMIN);
  const write = cluster.blockStore.writeBlock.bind(cluster.blockStore);
  const writes = vi.spyOn(cluster.blockStore, 'writeBlock').mockImplementation((...call) => {
    job.cancel();
    return write(...call);
  });
  await expect(job.result).rejects.toThrow('the clone job was stopped');
  expect(writes.mock.calls.length).toBeLessThan(8);
  expect([cluster.calls.count('keepGenerations'), cluster.calls.count('layOut')]).toEqual([1, 0]);
  expect([job.progress?.phase, await cluster.admin.request('listVolumes')]).toEqual(['unpacking', []]);
});

it('a cancelled clone leaves a concurrent one of another size, which then completes', async () => {
  const file = await upload('disk.raw.gz', compressed(1, 4));
  const clone = (name: string, size: number) =>
    cluster.handlers.cloneFile({ query: { ifMissing: false }, body: { file, name, size, format: 'auto' } }, ADMIN);
  const writable = Promise.withResolvers<void>();
  const write = cluster.blockStore.writeBlock.bind(cluster.blockStore);
  vi.spyOn(cluster.blockStore, 'writeBlock').mockImplementation((...call) =>
    writable.promise.then(() => write(...call)),
  );
  const { join } = SharedWork.prototype;
  const joins = vi.spyOn(SharedWork.prototype, 'join').mockImplementation(function (this: unknown, ...call) {
    // Endless retries would starve the event loop, and with it the timeout of this test.
    if (joins.mock.calls.length > 10) throw new Error('the layout is joined again and again');
    return join.apply(this, call);
  });
  onTestFinished(() => joins.mockRestore());
  const [first, second] = [clone('first', 8 * MIB), clone('second', 16 * MIB)];
  await vi.waitFor(() => expect(joins).toHaveBeenCalledTimes(2), { interval: 1, timeout: 5000 });
  second.cancel();
  await expect(second.result).rejects.toThrow('the clone job was stopped');
  writable.resolve();
  expect(await first.result).toMatchObject({ name: 'first' });
});
