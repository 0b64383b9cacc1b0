/** A race of two commands that the classes scenario rarely reaches, on its nodes. */
import { expect, it } from 'vitest';
import { Run } from '../../chaos/sim/classes/run.ts';
import { Prng } from '../../src/base/index.ts';
import { LATEST_LEVEL } from '../../src/registry/index.ts';

it('a class that is removed between the two steps of its creation does not stay in the registry', async () => {
  const run = new Run(new Prng(1));
  const race = async () => {
    await run.cluster.start('n1');
    const { admin, services, propose } = run.anyNode();
    await propose({ type: 'raiseLevel', level: LATEST_LEVEL });
    const original = services.cluster.propose.bind(services.cluster);
    const delayed = async (command: Parameters<typeof original>[0]) => {
      if (command.type === 'addClass')
        await admin.request('removeClass', { name: 'cold', query: { acceptLoss: false } });
      return original(command);
    };
    Object.assign(services.cluster, { propose: delayed });
    await expect(admin.request('createClass', { body: { name: 'cold', pool: 'slow' } })).rejects.toMatchObject({
      code: 'conflict',
    });
    expect(await admin.request('listClasses')).toMatchObject([{ name: 'default' }]);
  };
  await run.execute(race());
});
