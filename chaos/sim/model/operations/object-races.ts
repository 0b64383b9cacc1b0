/**
 * Two requests for one object. The second one runs while the first is delayed, or while its response is lost and the
 * gateway is about to retry it.
 */

import { LATEST_LEVEL } from '../../../../src/registry/index.ts';
import { checkObject, OBJECT_NAMES } from '../checks.ts';
import type { Interruption } from '../cluster/gateway.ts';
import type { Operation, Run } from '../run.ts';
import { ALWAYS, bulkRemove, copy, ifUnchanged, type ObjectRequest, post, put, remove } from './object-requests.ts';
import { ensureContainer, statesAfter } from './objects.ts';

async function race(run: Run, kind: Interruption['kind']): Promise<void> {
  const { model } = run;
  if (run.mayFail('write') || model.objects.length > 1 || !(await ensureContainer(run))) return;
  const name = run.pick(model.objects[0]!.keys()) ?? run.pick(OBJECT_NAMES)!;
  const unchanged = await ifUnchanged(run, name);
  const anyCondition = () => (run.random.chance(0.6) ? unchanged : ALWAYS);
  const first = run.pick([put, post, remove, bulkRemove, copy])!(run, name, anyCondition());
  const second = run.pick([put, put, post, remove])!(run, name, anyCondition());

  const [firstOutcome, secondOutcome] = await interleave(run, kind, first, second);
  run.remark(`the first is ${describe(firstOutcome)}, the second is ${describe(secondOutcome)}`);
  const afterSecond = statesAfter(model.objects, second, secondOutcome);
  model.objects = [
    ...statesAfter(statesAfter(model.objects, first, firstOutcome), second, secondOutcome),
    ...statesAfter(afterSecond, first, firstOutcome),
  ];
  if (model.objects.length === 0) run.violate('exactly-once', 'no order of the two requests explains their responses');
  await checkObject(run, name, run.anyNode(), 'exactly-once');
  // Only this object can differ, and the read has determined it.
  model.objects = model.objects.slice(0, 1);
}

async function interleave(
  run: Run,
  kind: Interruption['kind'],
  first: ObjectRequest,
  second: ObjectRequest,
): Promise<[boolean, boolean]> {
  const node = run.anyNode();
  const owner = run.registry.table()?.owner?.node ?? node.name;
  const restartsOwner = owner !== node.name && run.random.chance(0.4);
  const raisesLevel = run.registry.level < LATEST_LEVEL && run.random.chance(0.05);
  run.note(kind === 'delay' ? 'delayed request' : 'retried request', `${first.event} ${first.details} at ${node.name}`);
  run.remark(
    'meanwhile: ' +
      `${raisesLevel ? 'raise level, ' : ''}${restartsOwner ? `restart ${owner}, ` : ''}${second.event} ` +
      `${second.details}`,
  );
  const sendSecond = async () => {
    if (raisesLevel) await node.propose({ type: 'raiseLevel', level: LATEST_LEVEL });
    if (restartsOwner) await run.cluster.restart(owner);
    return second.send(run.anyNode().gateway);
  };
  let secondSent: Promise<boolean> | null = null;
  node.gateway.interruption = {
    kind,
    async meanwhile() {
      secondSent = sendSecond();
      await Promise.allSettled([secondSent]);
    },
  };
  const firstOutcome = await run.succeed(first.send(node.gateway));
  node.gateway.interruption = null;
  // The gateway may have refused the first request by itself.
  return [firstOutcome, await run.succeed(secondSent ?? sendSecond())];
}

function describe(isAccepted: boolean): string {
  return isAccepted ? 'accepted' : 'refused';
}

export const OBJECT_RACES: readonly Operation[] = [
  { name: 'delayed request', weight: 2, perform: (run) => race(run, 'delay') },
  { name: 'retried request', weight: 3, perform: (run) => race(run, 'lose-response') },
];
