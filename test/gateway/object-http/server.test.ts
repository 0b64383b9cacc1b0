/** The behaviour of the object server at the socket level. */
import { connect, type Socket } from 'node:net';
import { afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { silentLog } from '../../../src/base/index.ts';
import { startObjectServer } from '../../../src/gateway/object-http/server.ts';
import { newWorld, signedIn, type World } from '../swift/world.ts';

const MIB = 1 << 20;
let world: World;
let server: Awaited<ReturnType<typeof startObjectServer>>;
let token: string;
const sockets: Socket[] = [];

beforeAll(async () => {
  token = (await signedIn())['anna']!;
});

beforeEach(async () => {
  world = newWorld();
  server = await startObjectServer({ host: '127.0.0.1', port: 0, tls: null, handler: world.swift, log: silentLog });
  await send('PUT /v1/AUTH_demo/box', 'Content-Length: 0').answer(/ 201 /);
});

afterEach(async () => {
  for (const socket of sockets.splice(0)) socket.destroy();
  await server.close();
});

/** A client that writes raw HTTP and collects the response. */
function open() {
  const socket = connect(server.port, '127.0.0.1');
  sockets.push(socket);
  let received = '';
  socket.on('data', (piece) => {
    received += piece.toString('latin1');
  });
  // Some tests expect a reset connection.
  socket.on('error', () => undefined);
  const happened = (...events: string[]) =>
    new Promise<void>((resolve) => events.forEach((event) => void socket.once(event, () => resolve())));
  const client = {
    socket,
    send(line: string, ...headers: string[]) {
      socket.write([`${line} HTTP/1.1`, 'Host: files', `X-Auth-Token: ${token}`, ...headers, '', ''].join('\r\n'));
      return client;
    },
    write(body: string | Uint8Array) {
      socket.write(body);
      return client;
    },
    /** Waits until the received data matches, then consumes all of it. */
    async answer(expected: RegExp): Promise<string> {
      while (!expected.test(received)) {
        if (socket.closed) throw new Error(`the connection ended after: ${received}`);
        await happened('data', 'close');
      }
      const taken = received;
      received = '';
      return taken;
    },
    async end(): Promise<string> {
      if (!socket.closed) await happened('close');
      return received;
    },
  };
  return client;
}
const send = (line: string, ...headers: string[]) => open().send(line, ...headers);

describe('at the connection limit', () => {
  it('only idle connections are closed', async () => {
    await server.close();
    server = await startObjectServer({
      host: '127.0.0.1',
      port: 0,
      tls: null,
      handler: world.swift,
      log: silentLog,
      maxConnections: 3,
    });
    const uploading = send('PUT /v1/AUTH_demo/box/x', 'Content-Length: 6').write('abc');
    const slow = [open().write('GE'), open().write('GE')];
    await send('HEAD /v1/AUTH_demo/box').answer(/ 204 /);
    expect(await slow[0]!.end()).toBe('');
    await send('HEAD /v1/AUTH_demo/box').answer(/ 204 /);
    expect(await slow[1]!.end()).toBe('');
    await uploading.write('def').answer(/ 201 /);
  });
});

describe('an upload', () => {
  it('gets 100 Continue only if it can be stored', async () => {
    const waiting = ['Expect: 100-continue', 'Content-Length: 3'];
    const client = send('PUT /v1/AUTH_demo/box/x', ...waiting);
    expect(await client.answer(/\r\n\r\n/)).toMatch(/^HTTP\/1.1 100 /);
    await client.write('abc').answer(/ 201 /);
    const refused = send('PUT /v1/AUTH_demo/none/x', ...waiting);
    expect(await refused.end()).toMatch(/^HTTP\/1.1 404 /);
  });

  it('that ends early stores nothing', async () => {
    const client = send('PUT /v1/AUTH_demo/box/x', `Content-Length: ${9 * MIB}`).write(Buffer.alloc(5 * MIB, 'x'));
    // The upload is in flight: its first block is in the store.
    await expect.poll(async () => (await world.blockStore.status()).usedBytes, { timeout: 60_000 }).toBeGreaterThan(0);
    client.socket.destroy();
    await client.end();
    await send('GET /v1/AUTH_demo/box/x').answer(/ 404 /);
    await send('PUT /v1/AUTH_demo/box/x', 'Transfer-Encoding: chunked').write('3\r\nabc\r\n0\r\n\r\n').answer(/ 201 /);
  });

  it('that is refused early has its body drained, and the connection stays usable', async () => {
    const client = send('PUT /v1/AUTH_demo/none/x', `Content-Length: ${20 * MIB}`).write(Buffer.alloc(20 * MIB));
    await client.answer(/ 404 [\s\S]*\n$/);
    await client.send('HEAD /v1/AUTH_demo/box').answer(/ 204 /);
  });

  it('without a length gets 411, whatever follows its headers', async () => {
    expect(await send('PUT /v1/AUTH_demo/box/x').write('a body').end()).toMatch(/^HTTP\/1.1 411 /);
  });

  it('is aborted if its body is malformed', async () => {
    const client = send('PUT /v1/AUTH_demo/box/x', 'Transfer-Encoding: chunked').write('3\r\nabc\r\nno length\r\n');
    expect(await client.end()).toMatch(/^HTTP\/1.1 400 /);
    await send('GET /v1/AUTH_demo/box/x').answer(/ 404 /);
  });

  it('with an unsupported transfer coding gets 501, whatever its body is', async () => {
    const client = send('PUT /v1/AUTH_demo/box/x', 'Transfer-Encoding: gzip,chunked').write('no chunk');
    expect(await client.end()).toMatch(/^HTTP\/1.1 501 /);
  });

  it('is rejected if it declares two conflicting lengths', async () => {
    const client = send('PUT /v1/AUTH_demo/box/x', 'Content-Length: 3', 'Transfer-Encoding: chunked').write(
      '0\r\n\r\n',
    );
    expect(await client.end()).toMatch(/^HTTP\/1.1 400 /);
  });
});

describe('a download', () => {
  it('that fails midway aborts the connection, and never looks like a shorter object', async () => {
    await send('PUT /v1/AUTH_demo/box/x', `Content-Length: ${12 * MIB}`)
      // The blocks must differ, or they would be one block object.
      .write(Buffer.alloc(12 * MIB, 'xyz'))
      .answer(/ 201 /);
    const { object } = await world.objects.look({ account: 'demo', container: 'box', name: 'x' });
    await world.blockStore.remove('object', [object!.pieces![2]!.block!]);
    const answer = await send('GET /v1/AUTH_demo/box/x').end();
    expect(answer).toMatch(/^HTTP\/1.1 200 [\s\S]*Content-Length: 12582912\r\n/);
    expect(answer.length).toBeGreaterThan(4 * MIB);
    expect(answer.length).toBeLessThan(12 * MIB);
  });
});

describe('requests', () => {
  it("get Swift's spelling of header names, and a Connection header only on request", async () => {
    const answer = await send('HEAD /v1/AUTH_demo/box').answer(/\r\n\r\n/);
    expect(answer).toContain('\r\nX-Container-Object-Count: 0\r\n');
    expect(answer).not.toMatch(/^connection/im);
    expect(await send('HEAD /v1/AUTH_demo/box', 'Connection: keep-alive').answer(/\r\n\r\n/)).toMatch(
      /^connection: keep-alive/im,
    );
  });

  it('with an unknown method get 405', async () => {
    expect(await send('LICK /v1/AUTH_demo/box').end()).toMatch(/^HTTP\/1.1 405 /);
  });
});
