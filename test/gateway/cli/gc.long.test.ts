import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { temporaryDirectory } from '../../backup/support.ts';
import { cli } from './run.ts';

test('a signal stops the wait for a cycle that does not end', async () => {
  const socket = join(temporaryDirectory(), 'admin.sock');
  let child: ChildProcess;
  const node = createServer(({ method }, response) => {
    if (method === 'GET' && !child.killed) child.kill('SIGTERM');
    response.setHeader('content-type', 'application/json');
    response.end(JSON.stringify({ cycle: 1, running: null, last: null }));
  }).listen(socket);
  onTestFinished(() => void node.close());
  await once(node, 'listening');
  const { stderr } = await cli(['gc', 'run'], { socket, onStart: (started) => (child = started) });
  expect(stderr).toContain('was stopped by SIGTERM');
});
