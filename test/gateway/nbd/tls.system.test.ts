/** Authentication and authorization on a TLS port. */
import { writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { type ConnectionOptions, connect as connectTls, type TLSSocket } from 'node:tls';
import { describe, expect, it, vi } from 'vitest';
import { systemClock } from '../../../src/daemon/clock.ts';
import type { NodeConfig } from '../../../src/daemon/config.ts';
import type { NbdServerOptions } from '../../../src/gateway/nbd/server.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import * as nbd from '../../../src/nbd/protocol.ts';
import { checkNbdPort } from '../../../src/setup/doctor/nbd-checks.ts';
import { createCertificate, revocationList } from '../../sockets/certificate.ts';
import { bitmap, blockStatus, contextRequest, createRecords, infoRequest, namesOf } from './records.ts';
import { noise, optionHeader, RawClient, requestHeader, scratchDirectory, serve, until } from './support.ts';

const issuer = createCertificate(['authority'], { isAuthority: true });
const HOST = createCertificate(['host'], { issuer, serial: 2 });
const REVOKED_SERIAL = 9;

function writeFiles() {
  const directory = scratchDirectory();
  const write = (name: string, content: string) => {
    writeFileSync(join(directory, name), content);
    return join(directory, name);
  };
  const { cert, key } = createCertificate(['node'], { issuer, serial: 3, validTo: '490101000000Z' });
  return {
    certFile: write('cert', cert),
    keyFile: write('key', key),
    clientCaFile: write('ca', issuer.cert),
    crlFile: write('crl', revocationList(issuer, REVOKED_SERIAL)),
  };
}

async function setUp(options: Partial<NbdServerOptions> = {}, tls = writeFiles()) {
  const { volumes, registry, change } = createRecords('v', 'v@1', 'secret', 'secret@1');
  const served = await serve(volumes, { registry, tls, ...options });
  const grant = (fields: { client?: string; readOnly?: boolean; snapshots?: boolean } = {}) => {
    change('v', { access: [{ client: 'host', readOnly: false, snapshots: false, ...fields }] });
    served.server.checkAccess();
  };
  grant();
  change('secret', { access: [{ client: 'other', readOnly: false, snapshots: true }] });
  const greeted = async () => {
    const client = new RawClient(connect({ port: served.server.port!, host: '127.0.0.1', noDelay: true }));
    await client.greet();
    return client;
  };
  const secure = async (credentials?: ConnectionOptions) => startTls(await greeted(), credentials);
  const attached = async (name = 'v') => {
    const client = await secure();
    expect((await client.ask(nbd.OPT_GO, infoRequest(name))).at(-1)?.type).toBe(nbd.REP_ACK);
    return client;
  };
  const logged = (text: string) =>
    vi.waitFor(() => expect(JSON.stringify(served.lines)).toContain(text), { timeout: 10_000, interval: 5 });
  return { ...served, volume: volumes['v']!, tls, registry, change, grant, greeted, secure, attached, logged };
}

async function startTls(plain: RawClient, credentials: ConnectionOptions = HOST): Promise<RawClient> {
  expect(await plain.ask(nbd.OPT_STARTTLS)).toMatchObject([{ type: nbd.REP_ACK }]);
  return new RawClient(connectTls({ socket: plain.socket, host: '127.0.0.1', ca: issuer.cert, ...credentials }));
}

const list = (client: RawClient) => namesOf(client, nbd.OPT_LIST);

async function write(client: RawClient): Promise<number> {
  client.send(requestHeader({ command: nbd.CMD_WRITE, length: 512 }), noise(512, 1));
  return (await client.simpleReply()).errno;
}

describe('before TLS', () => {
  it('every option is refused, and leaves no state', async () => {
    const plain = await (await setUp()).greeted();
    for (const option of [nbd.OPT_LIST, nbd.OPT_STRUCTURED_REPLY, 99])
      expect(await plain.ask(option)).toMatchObject([{ type: nbd.REP_ERR_TLS_REQD }]);
    expect(await plain.ask(nbd.OPT_GO, infoRequest('v'))).toMatchObject([{ type: nbd.REP_ERR_TLS_REQD }]);
    expect(await plain.ask(nbd.OPT_STARTTLS, Buffer.of(1))).toMatchObject([{ type: nbd.REP_ERR_INVALID }]);
    const client = await startTls(plain);
    expect(await namesOf(client, nbd.OPT_SET_META_CONTEXT, contextRequest('v'))).toContain('structured replies first');
    expect(await client.ask(nbd.OPT_STARTTLS)).toMatchObject([{ type: nbd.REP_ERR_INVALID }]);
  });

  it.each([
    ['EXPORT_NAME', [optionHeader(nbd.OPT_EXPORT_NAME, 1), Buffer.from('v')]],
    ['an option behind STARTTLS', [optionHeader(nbd.OPT_STARTTLS, 0), optionHeader(nbd.OPT_LIST, 0)]],
    ['an oversized option', [optionHeader(nbd.OPT_GO, 1 << 30)]],
    ['garbage', [noise(16, 1)]],
  ])('%s closes the connection without a reply', async (_, parts) => {
    const plain = await (await setUp()).greeted();
    plain.send(...parts);
    expect(await plain.closed()).toHaveLength(0);
  });

  it('the number of options is limited', async () => {
    const plain = await (await setUp()).greeted();
    for (let count = 0; count < 16; count++) await plain.ask(nbd.OPT_LIST);
    await plain.closed();
  });

  it('a stalled client times out in each phase', async () => {
    const timeouts: (() => void)[] = [];
    const setTimer = (_: number, run: () => void) => {
      timeouts.push(run);
      return { cancel: () => undefined };
    };
    const { greeted, lines } = await setUp({ clock: { ...systemClock, setTimer } });
    const clients = [await greeted(), await greeted()];
    await clients[1]!.ask(nbd.OPT_STARTTLS);
    for (const run of timeouts) run();
    for (const client of clients) await client.closed();
    await until(() => lines.filter((line) => JSON.stringify(line).includes('timed out')).length === 2);
  });

  it('idle connections displace only each other', async () => {
    const { greeted, attached } = await setUp({ maxConnections: 3 });
    const [first, idle] = [await attached(), await greeted()];
    for (let count = 0; count < 3; count++) await greeted();
    await idle.closed();
    expect([await write(await attached()), await write(first)]).toEqual([0, 0]);
  });
});

describe('certificates', () => {
  it.each([
    ['PEER_DID_NOT_RETURN_A_CERTIFICATE', {}],
    ['handshake failed', createCertificate(['host'])],
    ['CERT_HAS_EXPIRED', createCertificate(['host'], { issuer, validTo: '010101000000Z' })],
    ['CERT_REVOKED', createCertificate(['host'], { issuer, serial: REVOKED_SERIAL })],
    ['exactly one common name', createCertificate(['host', 'other'], { issuer })],
    ['exactly one common name', createCertificate([], { issuer })],
  ])('a client is refused: %s', async (reason, credentials) => {
    const { secure, logged } = await setUp();
    await expect(list(await secure(credentials))).rejects.toThrow('closed after 0');
    await logged(reason);
  });

  it('are reloaded, unless they are damaged, and only revoked connections end', async () => {
    const { secure, attached, tls, logged } = await setUp();
    const earlier = await attached();
    writeFileSync(tls.clientCaFile, '');
    expect(await list(await secure())).toEqual(['v']);
    await logged('the previous one stays in use');
    writeFileSync(tls.clientCaFile, issuer.cert);
    const namesake = createCertificate(['authority'], { isAuthority: true });
    for (const unusable of [revocationList(issuer, REVOKED_SERIAL, '010101000000Z'), revocationList(namesake, 2)]) {
      writeFileSync(tls.crlFile, unusable);
      await expect(list(await secure())).rejects.toThrow('closed');
      expect(await write(earlier)).toBe(0);
    }
    writeFileSync(tls.crlFile, revocationList(issuer, 2));
    await expect(list(await secure())).rejects.toThrow('closed');
    await expect(write(earlier)).rejects.toThrow('closed');
  });

  it('that are revoked during their handshake are refused', async () => {
    const { greeted, tls } = await setUp();
    const plain = await greeted();
    await plain.ask(nbd.OPT_STARTTLS);
    writeFileSync(tls.crlFile, revocationList(issuer, 2));
    await greeted();
    const client = new RawClient(connectTls({ socket: plain.socket, host: '127.0.0.1', ca: issuer.cert, ...HOST }));
    await expect(list(client)).rejects.toThrow('closed');
  });

  it('that are unusable from the start admit no client until they are repaired', async () => {
    const tls = writeFiles();
    writeFileSync(tls.clientCaFile, '');
    const { secure } = await setUp({}, tls);
    await expect(list(await secure())).rejects.toThrow('closed');
    writeFileSync(tls.clientCaFile, issuer.cert);
    expect(await list(await secure())).toEqual(['v']);
  });

  it.each(['TLSv1.2', 'TLSv1.3'] as const)('are verified for each connection with %s', async (maxVersion) => {
    const { secure } = await setUp();
    const first = await secure({ ...HOST, maxVersion });
    expect(await list(first)).toEqual(['v']);
    const session = (first.socket as TLSSocket).getSession();
    await expect(list(await secure({ session, maxVersion }))).rejects.toThrow('closed');
  });

  it('are checked by doctor', () => {
    const files = writeFiles();
    const check = (date: string, tls: object | null = files, host = '0.0.0.0') => {
      const config = { name: 'n1', nbd: { listen: { host, port: 10809 }, tls } } as NodeConfig;
      return checkNbdPort(config, Date.parse(date))
        .map(({ severity }) => severity)
        .join();
    };
    expect(['1999', '2030', '2048-12-25', '2049-01-02'].map((date) => check(date))).toEqual([
      'error,error',
      '',
      'warning',
      'error',
    ]);
    expect(check('2030', { ...files, clientCaFile: files.keyFile })).toBe('error');
    expect([check('2030', null), check('2030', null, '127.0.0.1')]).toEqual(['note', '']);
  });
});

describe('an issuing authority without its root', () => {
  const issuing = createCertificate(['issuing'], { issuer, isAuthority: true });
  const namesake = createCertificate(['issuing'], { issuer, isAuthority: true });
  const below = createCertificate(['below'], { issuer: issuing, isAuthority: true, serial: REVOKED_SERIAL });
  const clientOf = (authority: typeof issuer, serial = 2) => {
    const { cert, key } = createCertificate(['host'], { issuer: authority, serial });
    return { cert: cert + authority.cert, key };
  };
  const start = ({ ca = issuing.cert, crl = revocationList(issuing, REVOKED_SERIAL) } = {}) => {
    const { crlFile, ...files } = writeFiles();
    writeFileSync(files.clientCaFile, ca);
    writeFileSync(crlFile, crl);
    return setUp({ clock: systemClock, ...(crl === '' && { tls: files }) }, { ...files, crlFile });
  };

  it.each([{}, { crl: '' }])('admits its clients, and no others of the root: %j', async (files) => {
    const { secure } = await start(files);
    expect(await list(await secure(clientOf(issuing)))).toEqual(['v']);
    for (const other of [issuer, namesake]) await expect(list(await secure(clientOf(other)))).rejects.toThrow('closed');
  });

  it('loses its connections when the list of the root revokes it', async () => {
    const { secure, greeted, tls } = await start({ ca: below.cert, crl: revocationList(below, 1) });
    const client = await secure(createCertificate(['host'], { issuer: below, serial: 2 }));
    expect(await list(client)).toEqual(['v']);
    writeFileSync(tls.crlFile, bothLists);
    await greeted();
    await expect(list(client)).rejects.toThrow('closed');
  });

  const expired = createCertificate(['expired'], { issuer, isAuthority: true, validTo: '010101000000Z' });
  const bothLists = `${revocationList(issuing, REVOKED_SERIAL)}\n${revocationList(below, 1)}`;
  it.each([
    ['CERT_REVOKED', clientOf(issuing, REVOKED_SERIAL), {}],
    ['CERT_REVOKED', clientOf(below), { ca: issuing.cert + below.cert, crl: bothLists }],
    ['UNABLE_TO_GET_ISSUER', clientOf(below), { crl: bothLists }],
    ['UNABLE_TO_GET_CRL', clientOf(issuing), { crl: revocationList(issuer, 1) }],
    ['UNABLE_TO_GET_CRL', clientOf(issuing), { crl: revocationList(namesake, 1) }],
    ['CERT_REVOKED', clientOf(below), { ca: below.cert, crl: bothLists }],
    ['CRL_HAS_EXPIRED', clientOf(issuing), { crl: revocationList(issuing, 1, '010101000000Z') }],
    ['CERT_HAS_EXPIRED', clientOf(expired), { ca: expired.cert, crl: '' }],
  ])('refuses a client: %s', async (reason, credentials, files) => {
    const { secure, logged } = await start(files);
    await expect(list(await secure(credentials))).rejects.toThrow('closed after 0');
    await logged(reason);
  });
});

describe('the client of import and export', () => {
  const FILES = { 'ca-cert': issuer.cert, 'client-cert': HOST.cert, 'client-key': HOST.key };
  const open = (port: number | null, files: Record<string, string> = FILES, query = '') => {
    const directory = scratchDirectory();
    for (const [name, content] of Object.entries(files)) writeFileSync(join(directory, `${name}.pem`), content);
    return NbdClient.connect(`nbds://127.0.0.1:${port}/v?tls-certificates=${directory}${query}`);
  };

  it.each(['', '&tls-hostname=other&tls-verify-peer=0'])(
    'transfers data, until it is disconnected %s',
    async (query) => {
      const { server, grant } = await setUp();
      const client = await open(server.port, FILES, query);
      const data = Buffer.from(noise(client.sizeBytes, 1));
      await client.write(0, data);
      const reads = await Promise.all([1, 2, 3].map(() => client.read(0, data.length)));
      expect(reads.map((read) => data.equals(read))).toEqual([true, true, true]);
      grant({ client: 'other' });
      await expect(client.read(0, 512)).rejects.toMatchObject({ code: 'unavailable' });
      await client.close();
    },
  );

  it.each([
    [/TLS with .* failed: Host: other/, FILES, '&tls-hostname=other'],
    [/TLS with .* failed: self-signed/, { ...FILES, 'ca-cert': '' }, ''],
    [/certificate revoked/, { ...FILES, 'ca-crl': `${revocationList(HOST, 1)}\n${revocationList(issuer, 3)}` }, ''],
    [/certificate required/, { 'ca-cert': issuer.cert }, ''],
    [/client-key.pem/, { 'ca-cert': issuer.cert, 'client-cert': HOST.cert }, ''],
  ])('fails with %s', async (reason, files, query) => {
    await expect(open((await setUp()).server.port, files, query)).rejects.toThrow(reason);
  });

  it('never continues without TLS', async () => {
    const { uri } = await serve(createRecords('v').volumes);
    await expect(NbdClient.connect(uri('v').replace('nbd', 'nbds'))).rejects.toThrow('does not offer TLS');
  });
});

describe('grants', () => {
  it('hide other volumes under every form of their name, exactly like missing ones', async () => {
    const { secure, change, directory } = await setUp();
    const attach = vi.spyOn(directory, 'attach');
    const client = await secure();
    await client.ask(nbd.OPT_STRUCTURED_REPLY);
    const probe = async () => {
      const replies = [await client.ask(nbd.OPT_LIST)];
      for (const name of ['secret', 'id:3', 'device/secret', 'device/id:3/1', 'secret@1', 'id:4', 'v@1']) {
        for (const option of [nbd.OPT_INFO, nbd.OPT_GO]) replies.push(await client.ask(option, infoRequest(name)));
        const requests = [contextRequest(name), contextRequest('v', 'qemu:', bitmap(name))];
        for (const option of [nbd.OPT_LIST_META_CONTEXT, nbd.OPT_SET_META_CONTEXT])
          for (const request of requests) replies.push(await client.ask(option, request));
      }
      return replies.flat().map(({ type, data }) => `${type} ${data}`);
    };
    const legacy = await secure();
    legacy.send(optionHeader(nbd.OPT_EXPORT_NAME, 6), Buffer.from('secret'));
    expect(await legacy.closed()).toHaveLength(0);
    const existing = await probe();
    for (const name of ['secret', 'secret@1', 'v@1']) change(name, { name: `/trash/${name}` });
    expect(existing).toEqual(await probe());
    expect(attach).not.toHaveBeenCalled();
  });

  it('admit every form of a granted name, until they are revoked', async () => {
    const { attached, grant } = await setUp();
    const clients = await Promise.all(['v', 'id:1', 'device/v'].map(attached));
    grant({ snapshots: true });
    expect(await Promise.all(clients.map(write))).toEqual([0, 0, 0]);
    grant({ client: 'Host' });
    for (const client of clients) await client.closed();
  });

  it('that become read-only close writable connections, and refuse writes', async () => {
    const { attached, grant, volume } = await setUp();
    const writer = await attached();
    grant({ readOnly: true });
    await writer.closed();
    const reader = await attached();
    grant({ readOnly: true });
    expect(await write(reader)).toBe(nbd.EPERM);
    reader.send(requestHeader({ command: nbd.CMD_FLUSH }));
    expect([(await reader.simpleReply()).errno, volume.submitted]).toEqual([0, 0]);
  });

  it('cover snapshots and their bitmaps only as long as they say so', async () => {
    const { secure, attached, grant } = await setUp();
    grant({ snapshots: true });
    const [client, reader] = [await secure(), await attached('v@1')];
    expect(await list(client)).toEqual(['v', 'v@1']);
    await client.ask(nbd.OPT_STRUCTURED_REPLY);
    await client.ask(nbd.OPT_SET_META_CONTEXT, contextRequest('v', bitmap('v@1')));
    await client.ask(nbd.OPT_GO, infoRequest('v'));
    expect(await blockStatus(client)).toHaveLength(1);
    grant();
    await reader.closed();
    expect(await blockStatus(client)).toContain('no base snapshot');
  });

  it('admit a client to a volume without a quorum, but not to a snapshot', async () => {
    const { secure, attached, grant, registry } = await setUp();
    grant({ snapshots: true });
    vi.spyOn(registry, 'current').mockImplementation(async (lookUp) => lookUp(false));
    expect(await write(await attached())).toBe(0);
    expect(await namesOf(await secure(), nbd.OPT_GO, infoRequest('v@1'))).toContain('cannot confirm the grant');
  });

  it('are checked again after the wait for an owner', async () => {
    const { secure, grant, directory, volume } = await setUp();
    const attach = directory.attach.bind(directory);
    directory.attach = (name) => attach(name).finally(() => grant({ client: 'other' }));
    expect(await namesOf(await secure(), nbd.OPT_GO, infoRequest('v'))).toContain('there is no volume');
    expect(volume.attached).toBe(0);
  });
});

describe('an attached client', () => {
  const LENGTHS = [512, 70_000, 1, 300_000, 16_384, 5000, 65_535, 3, 900_000, 40, 41, 42, 43];
  const DATA = noise(
    LENGTHS.reduce((sum, length) => sum + length),
    5,
  );
  function sendWrites(client: RawClient): void {
    let offset = 0;
    for (const length of LENGTHS) {
      client.send(requestHeader({ command: nbd.CMD_WRITE, offset, length }), DATA.subarray(offset, offset + length));
      offset += length;
    }
  }

  it('loses no byte under backpressure', async () => {
    const client = await (await setUp({ limits: { maxRequests: 1 } })).attached();
    sendWrites(client);
    client.send(
      requestHeader({ command: nbd.CMD_READ, length: DATA.length }),
      requestHeader({ command: nbd.CMD_DISC }),
    );
    const received = await client.closed();
    expect(received.subarray((LENGTHS.length + 1) * nbd.SIMPLE_REPLY_BYTES).equals(DATA)).toBe(true);
  });

  it.each(['end', 'resetAndDestroy', 'write'] as const)(
    'frees its place after a call of %s on its TCP socket',
    async (method) => {
      const { greeted, server } = await setUp({ maxConnections: 2 });
      for (let count = 0; count < 3; count++) {
        const plain = await greeted();
        await (await startTls(plain)).ask(nbd.OPT_GO, infoRequest('v'));
        if (method === 'write') plain.send(noise(100, 1));
        else plain.socket[method]();
        await until(() => server.buffersInUse === 0);
      }
    },
  );

  it('is not passed to the next process, but gets the replies in flight', async () => {
    const { attached, greeted, server, volume } = await setUp();
    const [client, pending, next] = [await attached(), await greeted(), vi.fn()];
    const held: (() => void)[] = [];
    Object.assign(volume, { schedule: (run: () => void) => held.push(run) });
    const written = write(client);
    await until(() => held.length > 0);
    const left = server.leave(next, new AbortController().signal);
    held[0]!();
    expect(await written).toBe(0);
    await Promise.all([left, client.closed(), pending.closed()]);
    expect(next).not.toHaveBeenCalled();
  });
});
