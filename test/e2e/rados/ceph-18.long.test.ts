/** Runs the store contract and the fence tests with Debian 13's Ceph, librados and compiler. */
import { expect, it } from 'vitest';
import { requireTools } from '../../support/tools.ts';
import { HOST_TOOLS } from '../support/hosts.ts';
import { testInRoot } from '../support/in-root.ts';

requireTools([...HOST_TOOLS, 'host-variants'])('Ceph 18', () => {
  it('passes the store contract and fences stale owners', { timeout: 20 * 60_000 }, async () => {
    const { version, tests } = await testInRoot(
      'debian-13',
      'vitest run --project=system-ceph rados/store rados/fence',
    );
    expect(version).toMatch(/^18\./);
    expect(new Set(tests.map((name) => name.startsWith('the rados store'))).size, 'both files have run').toBe(2);
  });
});
