/** Key files that no client could authenticate with are rejected before any request is sent. */
import { expect, it } from 'vitest';
import { cli } from '../run.ts';

it.each([
  ['a missing file', '/no/such/key', '', 'cannot read the key from /no/such/key'],
  ['UTF-16', '-', Buffer.from('\ufeffsecret\r\n', 'utf16le'), 'is not UTF-8 text'],
  ['UTF-16 without a byte order mark', '-', Buffer.from('secret', 'utf16le'), 'is not UTF-8 text'],
  ['Latin-1', '-', Buffer.from('schlüssel\n', 'latin1'), 'is not UTF-8 text'],
])('--key-file refuses %s', async (_, file, input, message) => {
  const { status, stderr } = await cli(['account', 'create', 'demo', '--key-file', file], {
    input,
    socket: '/no/such/admin.sock',
  });
  expect([status, stderr]).toEqual([2, expect.stringContaining(message)]);
});
