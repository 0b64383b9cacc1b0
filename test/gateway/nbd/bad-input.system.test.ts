/**
 * Malformed client input, built byte by byte. The client gets an error or is disconnected, and other clients are
 * unaffected.
 */
import { describe, expect, it } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { ArchipelagoError } from '../../../src/base/index.ts';
import * as nbd from '../../../src/nbd/protocol.ts';
import { longOnly } from '../../support/long-only.ts';
import { RamVolume } from './ram-device.ts';
import { lengthAnd, noise, optionHeader, RawClient, requestHeader, serve, turns, uint32, until } from './support.ts';

const MIB = 1024 * 1024;

async function serveOne(size = MIB) {
  const volume = new RamVolume(size);
  const served = await serve({ v: volume });
  return { ...served, volume };
}

describe('in the handshake', () => {
  it.each([
    ['words of another protocol', Buffer.from('GET / HTTP/1.1\r\nHost: x\r\n\r\n')],
    ['noise', noise(5000, 1)],
    ['unknown flags', uint32(0x8001)],
    ['an option without its magic', Buffer.concat([uint32(3), noise(64, 2)])],
    ['an option of 4 GiB', Buffer.concat([uint32(3), optionHeader(nbd.OPT_GO, 0xffff_ffff)])],
  ])('%s ends the connection', async (_what, bytes) => {
    const { path, lines } = await serveOne();
    const client = new RawClient(path);
    await client.read(18);
    client.send(bytes);
    expect(await client.closed()).toHaveLength(0);
    expect(lines.filter(({ level }) => level === 'warn')).toHaveLength(1);
  });

  it('an oversized option is refused, and the next one is served', async () => {
    const { path } = await serveOne();
    const client = new RawClient(path);
    await client.greet();
    expect((await client.ask(nbd.OPT_LIST, Buffer.alloc(500_000)))[0]?.type).toBe(nbd.REP_ERR_TOO_BIG);
    expect((await client.ask(nbd.OPT_LIST)).map(({ type }) => type)).toEqual([nbd.REP_SERVER, nbd.REP_ACK]);
  });

  it.each([
    ['an unknown option', 4711, Buffer.from('x'), nbd.REP_ERR_UNSUP],
    ['STARTTLS', nbd.OPT_STARTTLS, Buffer.alloc(0), nbd.REP_ERR_UNSUP],
    ['EXTENDED_HEADERS', 11, Buffer.alloc(0), nbd.REP_ERR_UNSUP],
    ['LIST with data', nbd.OPT_LIST, Buffer.from('x'), nbd.REP_ERR_INVALID],
    ['STRUCTURED_REPLY with data', nbd.OPT_STRUCTURED_REPLY, Buffer.from('x'), nbd.REP_ERR_INVALID],
    ['GO without data', nbd.OPT_GO, Buffer.alloc(0), nbd.REP_ERR_INVALID],
    [
      'GO with a name longer than the option',
      nbd.OPT_GO,
      Buffer.concat([uint32(500), Buffer.from('v\0\0')]),
      nbd.REP_ERR_INVALID,
    ],
    [
      'GO with fewer requests than announced',
      nbd.OPT_GO,
      Buffer.concat([lengthAnd('v'), Buffer.from([0, 2, 0, 3])]),
      nbd.REP_ERR_INVALID,
    ],
    ['GO for the empty name', nbd.OPT_GO, Buffer.concat([lengthAnd(''), Buffer.alloc(2)]), nbd.REP_ERR_UNKNOWN],
    ['GO for an unknown name', nbd.OPT_GO, Buffer.concat([lengthAnd('w'), Buffer.alloc(2)]), nbd.REP_ERR_UNKNOWN],
    [
      'GO for a name over 4096 bytes',
      nbd.OPT_GO,
      Buffer.concat([lengthAnd('x'.repeat(5000)), Buffer.alloc(2)]),
      nbd.REP_ERR_INVALID,
    ],
    ['INFO for an unknown name', nbd.OPT_INFO, Buffer.concat([lengthAnd('w'), Buffer.alloc(2)]), nbd.REP_ERR_UNKNOWN],
    [
      'a context without structured replies',
      nbd.OPT_SET_META_CONTEXT,
      Buffer.concat([lengthAnd('v'), uint32(0)]),
      nbd.REP_ERR_INVALID,
    ],
    [
      'more queries than bytes',
      nbd.OPT_SET_META_CONTEXT,
      Buffer.concat([lengthAnd('v'), uint32(0xffff_ffff)]),
      nbd.REP_ERR_INVALID,
    ],
  ])('%s gets its error, and the next option is served', async (_what, option, data, expected) => {
    const { path, volume } = await serveOne();
    const client = new RawClient(path);
    await client.greet();
    expect((await client.ask(option, data)).map(({ type }) => type)).toEqual([expected]);
    expect((await client.ask(nbd.OPT_GO, Buffer.concat([lengthAnd('v'), Buffer.alloc(2)]))).at(-1)?.type).toBe(
      nbd.REP_ACK,
    );
    expect(volume.attached).toBe(1);
  });

  it('EXPORT_NAME with an unknown name ends the connection, because it has no error reply', async () => {
    const { path } = await serveOne();
    const client = new RawClient(path);
    await client.greet();
    client.send(optionHeader(nbd.OPT_EXPORT_NAME, 1), Buffer.from('w'));
    expect(await client.closed()).toHaveLength(0);
  });

  it('a temporary failure to attach is reported with its reason', async () => {
    const { path, directory } = await serveOne();
    directory.attach = async () => {
      throw new ArchipelagoError('unavailable', 'no owner in time');
    };
    const client = new RawClient(path);
    await client.greet();
    const [reply] = await client.ask(nbd.OPT_GO, Buffer.concat([lengthAnd('v'), Buffer.alloc(2)]));
    expect(reply?.type).toBe(nbd.REP_ERR_SHUTDOWN);
    expect(reply?.data.toString()).toBe('no owner in time');
  });
});

describe('in the transmission phase', () => {
  it.each([
    ['a read past the end', { command: nbd.CMD_READ, offset: MIB - 10, length: 11 }, nbd.EINVAL],
    ['a read far past the end', { command: nbd.CMD_READ, offset: 2n ** 64n - 1n, length: 1 }, nbd.EINVAL],
    ['a read of nothing', { command: nbd.CMD_READ, length: 0 }, nbd.EINVAL],
    ['a read of 4 GiB', { command: nbd.CMD_READ, length: 0xffff_ffff }, nbd.EINVAL],
    ['a trim past the end', { command: nbd.CMD_TRIM, offset: MIB, length: 1 }, nbd.EINVAL],
    ['zeros past the end', { command: nbd.CMD_WRITE_ZEROES, offset: MIB, length: 1 }, nbd.ENOSPC],
    ['zeros for 4 GiB', { command: nbd.CMD_WRITE_ZEROES, length: 0xffff_ffff }, nbd.ENOSPC],
    ['an unknown command', { command: 99 }, nbd.EINVAL],
    ['the command after the known ones', { command: 8 }, nbd.EINVAL],
    ['an unknown flag', { command: nbd.CMD_READ, length: 1, flags: 64 }, nbd.EINVAL],
    ['a flag of another command', { command: nbd.CMD_READ, length: 1, flags: nbd.CMD_FLAG_NO_HOLE }, nbd.EINVAL],
    ['block status without its context', { command: nbd.CMD_BLOCK_STATUS, length: 1 }, nbd.EINVAL],
  ])('%s is refused, and the next request is served', async (_what, request, errno) => {
    const { path, volume } = await serveOne();
    const client = new RawClient(path);
    await client.attach('v');
    client.send(
      requestHeader({ ...request, cookie: 0xfedc_ba98_7654_3210n }),
      requestHeader({ command: nbd.CMD_FLUSH, cookie: 2n }),
    );
    expect(await client.simpleReply()).toEqual({ errno, cookie: 0xfedc_ba98_7654_3210n });
    expect(await client.simpleReply()).toEqual({ errno: 0, cookie: 2n });
    expect(volume.submitted).toBe(1);
  });

  it.each([
    ['past the end', MIB - 1, 300_000, nbd.ENOSPC],
    ['far past the end', 2n ** 63n, 10, nbd.ENOSPC],
    ['longer than the limit', 0, 40 * MIB, nbd.EINVAL],
    ['of nothing', 0, 0, nbd.EINVAL],
  ])('a write %s is refused, and its payload is not parsed as requests', async (_what, offset, length, errno) => {
    const { path, volume } = await serveOne();
    const client = new RawClient(path);
    await client.attach('v');
    client.send(requestHeader({ command: nbd.CMD_WRITE, offset, length, cookie: 1n }));
    for (let at = 0; at < length; at += MIB)
      client.send(Buffer.alloc(Math.min(MIB, length - at), requestHeader({ command: nbd.CMD_TRIM, length: 1 })));
    client.send(requestHeader({ command: nbd.CMD_FLUSH, cookie: 2n }));
    expect(await client.simpleReply()).toEqual({ errno, cookie: 1n });
    expect(await client.simpleReply()).toEqual({ errno: 0, cookie: 2n });
    expect(volume.submitted).toBe(1);
  });

  it.each([
    ['the command is not supported', 'v', { command: 8 }],
    ['the command does not support these flags', 'v', { command: nbd.CMD_READ, length: 1, flags: 64 }],
    ['the export is read-only', 'snap', { command: nbd.CMD_TRIM, length: 1 }],
    ['no metadata context was negotiated', 'v', { command: nbd.CMD_BLOCK_STATUS, length: 1 }],
    ['the length is zero', 'v', { command: nbd.CMD_READ, length: 0 }],
    ['the length exceeds 33554432 bytes', 'v', { command: nbd.CMD_READ, length: 33 * MIB }],
    ['the range extends past the end of the export', 'v', { command: nbd.CMD_WRITE_ZEROES, offset: MIB, length: 1 }],
  ])('a refusal is logged with its reason: %s', async (reason, name, request) => {
    const { path, lines } = await serve({ v: new RamVolume(MIB), snap: new RamVolume(MIB, { readOnly: true }) });
    const client = new RawClient(path);
    await client.attach(name);
    client.send(requestHeader(request));
    const { errno } = await client.simpleReply();
    expect(lines.filter(({ level }) => level === 'warn')).toMatchObject([
      { message: 'refused an NBD request', context: { command: request.command, errno, reason } },
    ]);
  });

  it('a connection logs at most ten refusals per minute', async () => {
    const clock = new ManualClock();
    const { path, lines } = await serve({ v: new RamVolume(MIB) }, { clock });
    const client = new RawClient(path);
    await client.attach('v');
    const loggedAfterBurst = async () => {
      for (let count = 0; count < 12; count++) {
        client.send(requestHeader({ command: nbd.CMD_READ, length: 0 }));
        await client.simpleReply();
      }
      return lines.filter(({ level }) => level === 'warn').length;
    };
    expect(await loggedAfterBurst()).toBe(10);
    clock.advance(59_999);
    expect(await loggedAfterBurst()).toBe(10);
    clock.advance(1);
    expect(await loggedAfterBurst()).toBe(20);
  });

  it('a write of 4 GiB ends the connection without allocating memory', async () => {
    const { path, volume, lines } = await serveOne();
    const client = new RawClient(path);
    await client.attach('v');
    const before = process.memoryUsage().arrayBuffers;
    client.send(requestHeader({ command: nbd.CMD_WRITE, length: 0xffff_ffff }), Buffer.alloc(100));
    await client.closed();
    expect(process.memoryUsage().arrayBuffers - before).toBeLessThan(8 * MIB);
    expect(lines.some(({ level, message }) => level === 'warn' && message.includes('longer than'))).toBe(true);
    await until(() => volume.attached === 0);
  });

  it('garbage instead of a request ends the connection, and earlier requests are served', async () => {
    const { path, volume, lines } = await serveOne();
    const client = new RawClient(path);
    await client.attach('v');
    client.send(
      requestHeader({ command: nbd.CMD_WRITE, offset: 5, length: 3, cookie: 9n }),
      Buffer.from('abc'),
      noise(1000, 3),
    );
    expect(await client.simpleReply()).toEqual({ errno: 0, cookie: 9n });
    expect(await client.closed()).toHaveLength(0);
    expect(Buffer.from(volume.bytes.subarray(5, 8)).toString()).toBe('abc');
    expect(lines.some(({ message }) => message.includes('invalid NBD request magic'))).toBe(true);
    await until(() => volume.attached === 0);
  });

  it.each([
    ['header', requestHeader({ command: nbd.CMD_WRITE, length: 4096 }).subarray(0, 17)],
    ['small payload', Buffer.concat([requestHeader({ command: nbd.CMD_WRITE, length: 4096 }), Buffer.alloc(4095, 1)])],
    [
      'large payload',
      Buffer.concat([requestHeader({ command: nbd.CMD_WRITE, length: 500_000 }), Buffer.alloc(400_000, 1)]),
    ],
    [
      'refused payload',
      Buffer.concat([
        requestHeader({ command: nbd.CMD_WRITE, offset: MIB, length: 500_000 }),
        Buffer.alloc(400_000, 1),
      ]),
    ],
  ])('a client that disconnects within a %s changes nothing', async (_what, bytes) => {
    const { path, volume, lines } = await serveOne();
    const client = new RawClient(path);
    await client.attach('v');
    client.send(requestHeader({ command: nbd.CMD_FLUSH }), bytes);
    await client.simpleReply();
    client.socket.end();
    await client.closed();
    await until(() => volume.attached === 0);
    expect(volume.bytes.every((byte) => byte === 0)).toBe(true);
    expect(lines.some(({ message }) => message.includes('in the middle of a message'))).toBe(true);
  });

  it('writes to a snapshot are refused', async () => {
    const volume = new RamVolume(MIB, { readOnly: true });
    const { path } = await serve({ snap: volume });
    const client = new RawClient(path);
    await client.attach('snap');
    client.send(requestHeader({ command: nbd.CMD_WRITE, length: 3, cookie: 1n }), Buffer.from('abc'));
    client.send(
      requestHeader({ command: nbd.CMD_TRIM, length: 3, cookie: 2n }),
      requestHeader({ command: nbd.CMD_WRITE_ZEROES, length: 3, cookie: 3n }),
    );
    for (const cookie of [1n, 2n, 3n]) expect(await client.simpleReply()).toEqual({ errno: nbd.EPERM, cookie });
    expect(volume.submitted).toBe(0);
  });

  it.each([
    ['no-space', nbd.ENOSPC],
    ['read-only', nbd.EPERM],
    ['invalid-argument', nbd.EINVAL],
    ['io-error', nbd.EIO],
    ['corrupt', nbd.EIO],
    ['timeout', nbd.EIO],
    ['unavailable', nbd.EIO],
  ] as const)('a device error %s is reported in simple and structured replies', async (code, errno) => {
    const { path, volume } = await serveOne();
    const plain = new RawClient(path);
    await plain.attach('v');
    const structured = new RawClient(path);
    await structured.attach('v', { structured: true });
    volume.failure = new ArchipelagoError(code, 'because');
    plain.send(
      requestHeader({ command: nbd.CMD_READ, length: 512, cookie: 1n }),
      requestHeader({ command: nbd.CMD_FLUSH, cookie: 2n }),
    );
    expect(await plain.simpleReply()).toEqual({ errno, cookie: 1n });
    expect(await plain.simpleReply()).toEqual({ errno, cookie: 2n });
    structured.send(requestHeader({ command: nbd.CMD_READ, length: 512, cookie: 3n }));
    const { flags, type, cookie, payload } = await structured.chunk();
    expect({ flags, type, cookie }).toEqual({ flags: nbd.REPLY_FLAG_DONE, type: nbd.REPLY_ERROR, cookie: 3n });
    expect({ errno: payload.readUInt32BE(0), message: payload.toString('utf8', 6) }).toEqual({
      errno,
      message: 'because',
    });
    volume.failure = null;
    structured.send(requestHeader({ command: nbd.CMD_READ, length: 512, cookie: 4n }));
    expect((await structured.chunk()).type).toBe(nbd.REPLY_OFFSET_DATA);
  });

  longOnly(it)('a client that requests lists without reading them gets backpressure', async () => {
    const volumes = Object.fromEntries(
      Array.from({ length: 500 }, (_, i) => [`${'v'.repeat(200)}${i}`, new RamVolume(4096)]),
    );
    const { path, directory } = await serve(volumes);
    let listed = 0;
    const names = directory.names.bind(directory);
    directory.names = () => {
      listed++;
      return names();
    };
    const client = new RawClient(path, { paused: true });
    client.send(uint32(nbd.FLAG_FIXED_NEWSTYLE | nbd.FLAG_NO_ZEROES));
    const lists = 400;
    for (let i = 0; i < lists; i++) client.send(optionHeader(nbd.OPT_LIST, 0));
    await until(() => listed > 0);
    await turns(100);
    expect(listed).toBeLessThan(20);
    client.resume();
    await client.read(18);
    for (let i = 0; i < lists; i++) expect((await client.optionReplies()).length).toBe(501);
  });

  it('a client that sends many options at once does not starve others', async () => {
    const { path, directory } = await serveOne();
    let [inTurn, most] = [0, 0];
    const names = directory.names.bind(directory);
    directory.names = () => {
      most = Math.max(most, ++inTurn);
      void turns(1).then(() => {
        inTurn = 0;
      });
      return names();
    };
    const client = new RawClient(path);
    await client.greet();
    const lists = 100;
    for (let i = 0; i < lists; i++) client.send(optionHeader(nbd.OPT_LIST, 0));
    for (let i = 0; i < lists; i++) await client.optionReplies();
    expect(most).toBeLessThan(4);
  });

  it("a long error message is truncated to QEMU's limit, at a character boundary", async () => {
    const { path, volume } = await serveOne();
    const client = new RawClient(path);
    await client.attach('v', { structured: true });
    volume.failure = new ArchipelagoError('io-error', 'é'.repeat(3000));
    client.send(requestHeader({ command: nbd.CMD_READ, length: 512, cookie: 1n }));
    const { payload } = await client.chunk();
    expect(payload.length).toBeLessThanOrEqual(1000);
    expect(payload.toString('utf8', 6)).toMatch(/^é+$/);
    expect(payload.readUInt16BE(4)).toBe(payload.length - 6);
  });
});
