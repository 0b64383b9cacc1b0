import { expect, it } from 'vitest';
import { readPage } from '../chaos/fixtures/manual.ts';

// The end-to-end tests build only the node image, and substitute the Ceph image.
it('the Ceph image installs its packages as the node image does, so it can build the dashboard', () => {
  const installStepOf = (file: string) => /^RUN .*npm ci.*/m.exec(readPage(file))![0];
  expect(installStepOf('chaos/ceph/Dockerfile')).toBe(installStepOf('Dockerfile'));
});
