/** The site benchmark at a small scale. It throws if the restored bytes or settings differ. */
import { expect, it } from 'vitest';
import { run } from '../../../bench/site.ts';
import { requireTools } from '../../support/tools.ts';
import { CEPH_TOOLS } from '../support/ceph.ts';

requireTools([...CEPH_TOOLS, 'nbdcopy'])('a lost site on Ceph', () => {
  it('is restored onto a directory store, also after two kills', { timeout: 15 * 60_000 }, async () => {
    const results = await run(['--scale', '0.02', '--nodes', '1']);
    const figure = (name: string) => results.find((result) => result.case === name)!;
    expect(figure('unchanged backup: read').ours).toBe(0);
    expect(figure('unchanged backup: sent').ours).toBeLessThan(1);
    expect(figure('restore: space').ratio).toBeLessThanOrEqual(1.2);
    expect(figure('restore after two kills: space').ratio).toBeLessThanOrEqual(1.2);
  });
});
