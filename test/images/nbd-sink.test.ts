import { expect, it } from 'vitest';
import { nbdSink } from '../../src/images/endpoints.ts';

it('finishes a copy to an NBD export only after a successful flush', async () => {
  const client = { sizeBytes: 512, flush: () => Promise.reject(new Error('the flush has failed')) };
  await expect(nbdSink(client as never).finish(512)).rejects.toThrow('the flush has failed');
});
