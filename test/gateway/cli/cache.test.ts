/** The rows of `cache status`. */
import { expect, it } from 'vitest';
import { cacheRow } from '../../../src/gateway/cli/cache.ts';

it("reports a cache as off only after a probe of the node's data process", () => {
  expect(cacheRow('n1').state).toBe('unknown');
  expect(cacheRow('n1', { objectIndex: { state: 'unknown' } }).state).toBe('unknown');
  expect(cacheRow('n1', { objectIndex: { state: 'unused' } }).state).toBe('off');
});
