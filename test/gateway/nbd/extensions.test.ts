/** The protocol side of dirty bitmaps, CACHE and FAST_ZERO. */
import { expect, it } from 'vitest';
import { DOUBT_LABEL } from '../../../src/base/index.ts';
import * as nbd from '../../../src/nbd/protocol.ts';
import { bitmap, blockStatus, contextRequest, createRecords, infoRequest, namesOf, SIZE } from './records.ts';
import { noise, RawClient, requestHeader, serve } from './support.ts';

const PIECE = 64 * 1024;

async function setUp() {
  const { volumes, registry, change } = createRecords('v', 'v@1', 'v@ü', 'w', 'w@1');
  const { path } = await serve(volumes, { registry, limits: { maxBytes: SIZE } });
  const client = new RawClient(path);
  await client.greet();
  await client.ask(nbd.OPT_STRUCTURED_REPLY);
  return {
    client,
    change,
    volume: volumes['v']!,
    select: (...queries: string[]) => namesOf(client, nbd.OPT_SET_META_CONTEXT, contextRequest('v', ...queries)),
    go: (name = 'v') => client.ask(nbd.OPT_GO, infoRequest(name)),
  };
}

it('lists the bitmaps of related snapshots, and of any snapshot by name', async () => {
  const { client } = await setUp();
  const list = (name: string, ...queries: string[]) =>
    namesOf(client, nbd.OPT_LIST_META_CONTEXT, contextRequest(name, ...queries));
  expect(await list('v')).toEqual(['base:allocation', bitmap('v@1'), bitmap('v@ü')]);
  expect(await list('v@1', 'qemu:')).toEqual([bitmap('v@ü')]);
  expect(await list('w', bitmap(''), bitmap('w@1'))).toEqual([bitmap('w@1')]);
  expect(await list('v', ...['w@1', 'w', 'none', 'id:2'].map(bitmap))).toEqual([bitmap('w@1'), bitmap('id:2')]);
});

it('replies with one chunk for each selected context', async () => {
  const { client, select, go } = await setUp();
  const selected = ['base:allocation', bitmap('v@1'), bitmap('id:3')];
  expect(await select(...selected, bitmap('v@1'), bitmap(''), 'qemu:', 'x-other:a')).toEqual(selected);
  await go();
  client.send(requestHeader({ command: nbd.CMD_WRITE, length: PIECE }), noise(PIECE, 1));
  await client.simpleReply();
  const chunks = [
    [1, PIECE, 0, SIZE - PIECE, 3],
    [2, PIECE, 1, SIZE - PIECE, 0],
    [3, PIECE, 1, SIZE - PIECE, 0],
  ];
  expect(await blockStatus(client)).toEqual(chunks);
  expect(await blockStatus(client, nbd.CMD_FLAG_REQ_ONE)).toEqual(chunks.map((words) => words.slice(0, 3)));
});

it('refuses an unusable base, and then has no context', async () => {
  const { client, select, go, change } = await setUp();
  change('w@1', { blockSizeBytes: PIECE });
  change('v@ü', { labels: { [DOUBT_LABEL]: 'blocks are missing' } });
  await select(bitmap('v@1'));
  expect(await select(bitmap('w'))).toBe("there is no snapshot 'w'");
  expect(await select(bitmap('w@1'))).toContain('blocks of 65536 and 4194304 bytes');
  expect(await select(bitmap('v@ü'))).toContain('is doubtful');
  const tooMany = contextRequest('v', ...[...'123456789'].map(bitmap));
  expect(await client.ask(nbd.OPT_SET_META_CONTEXT, tooMany)).toMatchObject([{ type: nbd.REP_ERR_TOO_BIG }]);
  expect(await select(bitmap('none'))).toBe("there is no snapshot 'none'");
  await go();
  expect(await blockStatus(client)).toBe('');
});

it('selects the known contexts beside an unknown bitmap', async () => {
  const { client, select, go } = await setUp();
  expect(await select(bitmap('none'), 'base:allocation', bitmap('v@1'))).toEqual(['base:allocation', bitmap('v@1')]);
  await go();
  expect(await blockStatus(client)).toEqual([
    [1, SIZE, 3],
    [2, SIZE, 0],
  ]);
});

it('keeps a base across a rename, and fails once it is gone, whatever has its name', async () => {
  const { client, select, go, change } = await setUp();
  await select(bitmap('v@1'));
  await go();
  change('v@1', { name: 'renamed' });
  expect(await blockStatus(client)).toEqual([[2, SIZE, 0]]);
  change('v@ü', { name: 'v@1' });
  change('v@1', { name: '/trash/2' });
  expect(await blockStatus(client)).toBe('there is no base snapshot with id 2');
});

it.each([
  ['v', nbd.TRANSMIT_SEND_CACHE | nbd.TRANSMIT_SEND_FAST_ZERO],
  ['v@1', nbd.TRANSMIT_SEND_CACHE],
])('announces for %s the flags %i', async (name, flags) => {
  const [info] = await (await setUp()).go(name);
  expect(info!.data.readUInt16BE(10) & (nbd.TRANSMIT_SEND_CACHE | nbd.TRANSMIT_SEND_FAST_ZERO)).toBe(flags);
});

it('CACHE reads without sending or changing data, and FAST_ZERO zeroes', async () => {
  const { client, go, volume } = await setUp();
  volume.bytes.fill(7);
  await go();
  for (const [request, errno] of [
    [{ command: nbd.CMD_WRITE_ZEROES, offset: 1, length: 2, flags: nbd.CMD_FLAG_FAST_ZERO }, 0],
    [{ command: nbd.CMD_CACHE, length: SIZE }, 0],
    [{ command: nbd.CMD_CACHE, length: 1 }, 0],
    [{ command: nbd.CMD_CACHE, length: SIZE + 1 }, nbd.EINVAL],
    [{ command: nbd.CMD_CACHE, length: 1, flags: nbd.CMD_FLAG_DF }, nbd.EINVAL],
    [{ command: nbd.CMD_TRIM, length: 1, flags: nbd.CMD_FLAG_FAST_ZERO }, nbd.EINVAL],
  ] as const) {
    client.send(requestHeader(request));
    expect(await client.simpleReply()).toMatchObject({ errno });
  }
  expect(volume.submitted).toBe(3);
  expect([...volume.bytes.subarray(0, 4)]).toEqual([7, 0, 0, 7]);
});
