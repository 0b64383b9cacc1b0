import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { expect, it, onTestFinished, vi } from 'vitest';
import { systemClock } from '../../../src/daemon/clock.ts';
import { NodeStop, waitForStop } from '../../../src/integrations/kubernetes/devices/node-stop.ts';

const GROUP = String(process.getegid!());

function newSocket(): string {
  const directory = mkdtempSync(join(tmpdir(), 'arch-stop-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  return join(directory, 'stop.sock');
}

it('stops a node at its signal if the host has no pod of device helpers', async () => {
  expect(await waitForStop(newSocket(), setTimeout(20, 'SIGTERM'), systemClock)).toBe('SIGTERM');
});

it('delays the stop until the volumes are unmounted', async () => {
  const socket = newSocket();
  const unmounted = Promise.withResolvers<void>();
  const whenSafe = vi.fn(() => unmounted.promise);
  await new NodeStop(whenSafe).listen(socket, GROUP);
  const stopped = waitForStop(socket, Promise.resolve('SIGTERM'), systemClock);
  await vi.waitFor(() => expect(whenSafe).toHaveBeenCalled());
  expect(await Promise.race([stopped, setTimeout(50, 'running')])).toBe('running');
  unmounted.resolve();
  expect(await stopped).toBe('SIGTERM');
});

it('stops a node that gets no signal in a shutdown, and waits for its exit', async () => {
  const socket = newSocket();
  const pod = new NodeStop(() => Promise.resolve());
  let cause = '';
  void waitForStop(socket, new Promise(() => undefined), systemClock).then((result) => {
    cause = result;
  });
  await pod.listen(socket, GROUP);
  let exited = Promise.resolve();
  await vi.waitFor(
    () => {
      exited = pod.stopNode();
      expect(cause).toBe('the shutdown of the host');
    },
    { timeout: 10_000 },
  );
  expect(await Promise.race([exited, setTimeout(50, 'connected')])).toBe('connected');
});
