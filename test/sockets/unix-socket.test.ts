/** What a Unix socket may replace at its path. */
import { once } from 'node:events';
import { lstatSync, mkdtempSync, readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { createServer, type Server } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { bindUnixSocket } from '../../src/sockets/unix-socket.ts';

function listen(path: string): Promise<Server> {
  return bindUnixSocket(path, async () => {
    const server = createServer((socket) => socket.destroy()).listen(path);
    onTestFinished(() => void server.close());
    await once(server, 'listening');
    return server;
  });
}

function makeLink() {
  const directory = mkdtempSync(join(tmpdir(), 'socket-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const [link, target] = [join(directory, 'link'), join(directory, 'target')];
  symlinkSync(target, link);
  return { link, target };
}

it.each(['missing', 'stale'])('replaces a link to a %s socket', async (state) => {
  const { link, target } = makeLink();
  if (state === 'stale') {
    const server = await listen(`${target}.old`);
    renameSync(`${target}.old`, target);
    await once(server.close(), 'close');
  }
  await listen(link);
  expect(lstatSync(link).isSocket()).toBe(true);
});

it('keeps a link to a served socket or to a file', async () => {
  const [served, file] = [makeLink(), makeLink()];
  await listen(served.target);
  await expect(listen(served.link)).rejects.toMatchObject({ code: 'in-use' });
  writeFileSync(file.target, 'data');
  await expect(listen(file.link)).rejects.toThrow('is not a socket');
  expect(readFileSync(file.link, 'utf8')).toBe('data');
});
