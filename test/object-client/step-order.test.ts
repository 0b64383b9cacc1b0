/** A power failure must not leave a truncated download in the place of a file. */

import { expect, it } from 'vitest';
import { traceFiles } from '../support/file-trace.ts';
import { startGateway } from './support.ts';

it('a download syncs a file before its rename, and its folder afterwards', async () => {
  const { sync, store, write, path } = await startGateway();
  await store({ file: 'new' });
  write({ 'out/file': 'old' });
  const { trace } = await traceFiles(path('out'));
  await sync('object:/demo/box/file', 'out/file');
  expect(trace).toEqual(['sync data', 'rename file', 'sync .']);
});
