import { describe, expect, it, vi } from 'vitest';
import { ArchipelagoError, featureCheck } from '../../src/base/index.ts';

describe('a feature check', () => {
  it('passes a barrier for each negative result, and for no other', async () => {
    const barrier = vi.fn(async () => undefined);
    const check = featureCheck(() => 4, barrier);
    expect([await check('quotas'), await check('basis'), await check('basis')]).toEqual([true, false, false]);
    expect(barrier).toHaveBeenCalledTimes(2);
  });

  it('fails closed without a quorum', async () => {
    const barrier = () => Promise.reject(new ArchipelagoError('timeout', 'no quorum'));
    await expect(featureCheck(() => 3, barrier)('quotas')).rejects.toMatchObject({ code: 'unavailable' });
  });
});
