/** A credentials file that gets a new session token during an operation. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { type Transport, withTransport } from '../../../src/backup/target/transport.ts';
import { serve, skippingClock, useEnvironment } from '../s3-server.ts';
import { temporaryDirectory } from '../support.ts';

const CHUNK = 'chunks/aa/aa.00';
const read = (target: Transport) => target.read(CHUNK, 2 << 20);

async function start() {
  const server = { token: 'old', seen: [] as unknown[], wasDirect: false, onRefusal() {} };
  const endpoint = await serve(({ headers }, response) => {
    server.seen.push(headers['x-amz-security-token']);
    server.wasDirect = !('amz-sdk-request' in headers);
    if (server.seen.at(-1) === server.token) return response.end();
    server.onRefusal();
    return response.writeHead(400).end('<Error><Code>ExpiredToken</Code></Error>');
  });
  const path = join(temporaryDirectory(), 'credentials');
  const keys = '[default]\naws_access_key_id=a\naws_secret_access_key=b';
  const store = (token: string, url = endpoint) =>
    writeFileSync(path, `${keys}\naws_session_token=${token}\nendpoint_url=${url}\n`);
  store('old');
  useEnvironment({ AWS_SHARED_CREDENTIALS_FILE: path, AWS_EC2_METADATA_DISABLED: 'true' });
  const clock = skippingClock();
  const run = (work: (target: Transport) => Promise<unknown>) => withTransport('s3://bucket', { clock }, work);
  return { server, endpoint, path, store, clock, run };
}

it('continues all requests with each new token, and returns to direct reads', async () => {
  const { server, store, run } = await start();
  await run(async (target) => {
    await read(target);
    const requests = [() => read(target), () => target.stat(CHUNK), () => target.write(CHUNK, Buffer.of(1))];
    for (const [round, request] of requests.entries()) {
      server.token = `new${round}`;
      store(server.token);
      await Promise.all(Array.from({ length: 8 }, async () => request()));
    }
    await read(target);
    await read(target);
    expect(server.wasDirect).toBe(true);
  });
});

it('waits for a file that is rewritten after the expiry', async () => {
  const { server, path, store, run } = await start();
  await run(async (target) => {
    await read(target);
    writeFileSync(path, '');
    server.token = 'new';
    server.onRefusal = () => void (server.seen.length > 4 && store('new'));
    expect(await target.stat(CHUNK)).not.toBeNull();
  });
});

it('gives up without a new token for this server', async () => {
  const { server, endpoint, store, clock, run } = await start();
  await run(async (target) => {
    await read(target);
    server.token = 'new';
    store('new', `${endpoint}/other`);
    await expect(read(target)).rejects.toMatchObject({ code: 'forbidden' });
  });
  expect(clock.nowMs()).toBeLessThan(40_000);
});

it('fails at once with a token that has never worked', async () => {
  const { server, run } = await start();
  server.token = 'new';
  await expect(run(read)).rejects.toThrow('ExpiredToken');
  expect(server.seen).toEqual(['old']);
});
