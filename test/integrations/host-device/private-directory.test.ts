import { mkdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { makePrivateDirectory } from '../../../src/integrations/host-device/private-directory.ts';
import { temporaryDirectory } from '../../e2e/support/clients.ts';

it('makes the directory private, and leaves a parent that it creates open to other users', async () => {
  const root = temporaryDirectory();
  const modeOf = (path: string) => statSync(join(root, path)).mode & 0o777;
  mkdirSync(join(root, 'ordinary'));
  await makePrivateDirectory(join(root, 'archipelago/mapped'));
  await makePrivateDirectory(join(root, 'archipelago/mapped'));
  expect([modeOf('archipelago'), modeOf('archipelago/mapped')]).toEqual([modeOf('ordinary'), 0o700]);
});
