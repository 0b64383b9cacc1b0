/** The wording of clients and migrations. */
import { expect, it, onTestFinished } from 'vitest';
import { disconnectLine, migrationLine } from '../../../src/gateway/cli/views.ts';

it.each([
  [true, ': rack7 (Unix socket n1/7), 10.0.0.9:4711 at n2.'],
  [false, ': n1/7, 10.0.0.9:4711 at n2.'],
])('names the host of a local client only on a terminal: %s', (isTerminal, text) => {
  const { isTTY } = process.stdout;
  onTestFinished(() => void Object.assign(process.stdout, { isTTY }));
  process.stdout.isTTY = isTerminal;
  const clients = [
    { node: 'n1', address: 'n1/7', host: 'rack7' },
    { node: 'n2', address: '10.0.0.9:4711', host: '10.0.0.9' },
  ];
  expect(disconnectLine({ name: 'db', disconnected: 2, clients })).toContain(text);
});

it('reports no move for a volume that had no other owner', () => {
  expect(migrationLine({ name: 'db', from: 'n2', to: 'n2', epoch: '1', pauseMs: 9 })).toBe(
    "n2 is the owner of 'db', epoch 1; no handover was needed.",
  );
});
