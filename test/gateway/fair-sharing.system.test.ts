/** The expensive requests of Swift, over a gateway with a scheduler. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { systemClock } from '../../src/daemon/clock.ts';
import { Swift } from '../../src/gateway/swift/swift.ts';
import type { ObjectCalls } from '../../src/objects/calls.ts';
import { MerkleHash } from '../../src/objects/core/hashes.ts';
import { BLOCK_BYTES, ZERO_HASH } from '../../src/objects/core/pieces.ts';
import {
  AccountOverload,
  AccountScheduler,
  type IndexCaller,
  MAX_HASHES,
  objectCalls,
} from '../../src/objects/index.ts';
import { type Request, send } from './swift/client.ts';
import { Users } from './swift/users.ts';
import { newWorld } from './swift/world.ts';

async function prepare() {
  const users = new Users(systemClock);
  const tokens = { busy: await users.add('busy:anna', 'owner'), quiet: await users.add('quiet:bob', 'owner') };
  const { core, objects } = newWorld(systemClock, { authentication: users.authentication });
  // Each task seems to take a millisecond.
  let nowMs = 0;
  const scheduler = new AccountScheduler({ nowMs: () => nowMs++ });
  const ask = ((name: keyof ObjectCalls, request: never) => objects[name](request)) as IndexCaller;
  const swift = new Swift({ ...core, scheduler, index: objectCalls(scheduler.schedule(ask)) }, '1');
  const request = (each: Request) => send(swift, each, each.path.startsWith('busy') ? tokens.busy : tokens.quiet);
  for (const path of ['busy/box', 'quiet/box']) await request({ method: 'PUT', path });
  for (const path of ['busy/box/a', 'quiet/box/a']) await request({ method: 'PUT', path, body: 'content' });
  await request({ method: 'PUT', path: 'busy/box/large', body: '', headers: { 'x-object-manifest': 'box/a' } });
  return { request, objects, core, scheduler, turns: vi.spyOn(scheduler.turns, 'next') };
}

const BULK_DELETE = { method: 'POST', path: 'busy?bulk-delete', body: 'box/missing\n'.repeat(40) };
const MANIFEST = { method: 'PUT', path: 'busy/box/static?multipart-manifest=put', body: '[{"path":"/box/a"}]' };

test.for<Request>([
  { method: 'GET', path: 'busy/box' },
  { method: 'COPY', path: 'busy/box/large', headers: { destination: 'box/copy' } },
  BULK_DELETE,
  MANIFEST,
])("a download passes another account's backlog of $method $path", async (expensive) => {
  const { request, objects } = await prepare();
  const lookups = vi.spyOn(objects, 'look');
  const backlog = Array.from({ length: 32 }, () => request(expensive));
  expect((await request({ method: 'GET', path: 'quiet/box/a' })).status).toBe(200);
  expect(lookups.mock.calls.findIndex(([{ account }]) => account === 'quiet')).toBeLessThan(backlog.length);
  for (const { status } of await Promise.all(backlog)) expect(status).toBeLessThan(300);
});

test('a bulk delete reaches the index in small batches', async () => {
  const { request, objects } = await prepare();
  const removals = vi.spyOn(objects, 'removeAll');
  await request(BULK_DELETE);
  expect(removals.mock.calls.map(([{ doomed }]) => doomed.length)).toEqual([32, 8]);
});

test('a manifest with too many values is refused unparsed, and commas in a string are no values', async () => {
  const { request } = await prepare();
  const parse = vi.spyOn(JSON, 'parse');
  onTestFinished(() => parse.mockRestore());
  const body = JSON.stringify([Array(70_000).fill(0)]);
  expect((await request({ ...MANIFEST, body })).status).toBe(400);
  expect(parse.mock.calls.some(([text]) => text === body)).toBe(false);
  const quoted = await request({ ...MANIFEST, body: JSON.stringify([{ path: '/box/a', etag: `"${body}` }]) });
  expect(String(quoted.body)).toContain('Etag Mismatch');
});

test('a refusal at the limit of the document memory is no fault of the gateway', async () => {
  const { manifests } = (await prepare()).core.data;
  expect(() => manifests.reserve('busy', manifests.limitBytes)).toThrow(AccountOverload);
});

test('a download takes a turn for each inline entry of a manifest', async () => {
  const { request, turns } = await prepare();
  await request({ ...MANIFEST, body: JSON.stringify([{ path: '/box/a' }, ...Array(100).fill({ data: 'eA==' })]) });
  turns.mockClear();
  expect(String((await request({ method: 'GET', path: 'busy/box/static' })).body)).toBe(`content${'x'.repeat(100)}`);
  expect(turns.mock.calls.length).toBeGreaterThan(100);
});

function hashmapOfZeros(blocks: number): Request {
  const body = JSON.stringify({ bytes: blocks * BLOCK_BYTES, hashes: Array(blocks).fill(ZERO_HASH) });
  return { method: 'PUT', path: 'busy/box/zeros?hashmap', body };
}

test('the Merkle hash of a long hashmap is computed in several turns', async () => {
  const { request, turns } = await prepare();
  const usedTurns = new Set<number>();
  const add = vi.spyOn(MerkleHash.prototype, 'add').mockImplementation(() => {
    usedTurns.add(turns.mock.calls.length);
  });
  onTestFinished(() => add.mockRestore());
  expect((await request({ ...hashmapOfZeros(1500), headers: { etag: 'other' } })).status).toBe(422);
  expect(usedTurns.size).toBe(3);
});

test('a hashmap with too many values is refused before its syntax is checked', async () => {
  const { request } = await prepare();
  expect((await request({ ...hashmapOfZeros(0), body: `[${'{},'.repeat(MAX_HASHES)}` })).status).toBe(413);
});

test('the hashmap of a range of zeros takes a turn for each block', async () => {
  const { request, turns } = await prepare();
  await request(hashmapOfZeros(24));
  await request({ ...MANIFEST, body: '[{"path":"/box/zeros","range":"1-"}]' });
  turns.mockClear();
  const { body } = await request({ method: 'GET', path: 'busy/box/static?hashmap' });
  expect(JSON.parse(String(body)).hashes).toEqual(Array(24).fill(ZERO_HASH));
  expect(turns.mock.calls.length).toBeGreaterThan(24);
});

test('a download of zeros takes a turn for each chunk', async () => {
  const { request, turns } = await prepare();
  await request(hashmapOfZeros(2));
  turns.mockClear();
  await request({ method: 'GET', path: 'busy/box/zeros' });
  expect(turns.mock.calls.filter(([account, isLight]) => account === 'busy' && !isLight)).toHaveLength(8);
});

test('a download of a snapshot takes a turn for each chunk', async () => {
  const { request, turns } = await prepare();
  await request({ method: 'GET', path: 'busy/snapshots/monday' });
  expect(turns.mock.calls).toEqual([['busy']]);
});

test("verifications read within the account's window", async () => {
  const { request, scheduler } = await prepare();
  await request({ ...MANIFEST, body: '[{"path":"/box/a","range":"1-"}]' });
  const body = String((await request({ method: 'GET', path: 'busy/box/a?hashmap' })).body);
  const pace = vi.spyOn(scheduler, 'pace');
  for (const name of ['a', 'static']) await request({ method: 'GET', path: `busy/box/${name}?hashmap&verify` });
  await request({ method: 'PUT', path: 'busy/box/a?hashmap&verify', body });
  expect(pace.mock.calls.map(([account]) => account)).toEqual(['busy', 'busy', 'busy']);
});

test('a long hashmap is parsed in parts, and its missing hashes are listed in parts', async () => {
  const { request } = await prepare();
  const hashes = Array.from({ length: 5000 }, (_, place) => String(place).padStart(64, '0'));
  const body = JSON.stringify({ bytes: hashes.length * BLOCK_BYTES, hashes });
  const [parse, stringify] = [vi.spyOn(JSON, 'parse'), vi.spyOn(JSON, 'stringify')];
  onTestFinished(() => void vi.restoreAllMocks());
  const response = await request({ ...hashmapOfZeros(0), body });
  const texts = [...parse.mock.calls.map(([text]) => text), ...stringify.mock.results.map(({ value }) => value)];
  expect(texts.some((text) => text?.length > 300_000)).toBe(false);
  expect(JSON.parse(String(response.body))).toEqual(hashes);
  expect(Number(response.headers['content-length'])).toBe(String(response.body).length);
});

test('the segments of a dynamic manifest count as a long listing', async () => {
  const { request, scheduler } = await prepare();
  for (let at = 0; at < 500; at++) await request({ method: 'PUT', path: `busy/box/a${at}`, body: '' });
  const runLong = vi.spyOn(scheduler, 'runLong');
  await request({ method: 'HEAD', path: 'busy/box/large' });
  expect(runLong).toHaveBeenCalledExactlyOnceWith('longListing', 'busy', expect.any(Function));
});
