import { expect, it } from 'vitest';
import { ArchipelagoError } from '../../../src/base/index.ts';
import { clientMessage } from '../../../src/gateway/nbd/client-message.ts';

it.each([
  ['writing /srv/store/blocks/07/01: no space left', 'writing <store>: no space left'],
  ["opening /srv/store/a: EIO: i/o error, open '/srv/store/a'", "opening <store>: EIO: i/o error, open '<store>'"],
  ['object 0007/01 does not exist', 'object 0007/01 does not exist'],
])('contains no host path: %s', (message, sent) => {
  expect(clientMessage(new ArchipelagoError('io-error', message))).toBe(sent);
});
