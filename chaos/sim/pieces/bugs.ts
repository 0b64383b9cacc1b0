/** Planted bugs of the pieces scenario. Each omits one of the rules in ADR 16. */
import { listKey } from '../../../src/objects/core/keys.ts';
import type { ObjectService } from '../../../src/objects/index/object-service.ts';
import { tombstoneEntry, tombstoneOf } from '../../../src/objects/object-codec.ts';
import { listOf } from '../../../src/objects/piece-codec.ts';
import { type Bug, whenOpen } from '../table/bugs.ts';

const trustLookups = ({ hashes }: ObjectService) => Object.assign(hashes, { isHeld: () => true });

/** Removes the assertion of each step, so that a checker must find the consequence. */
function skipAssertion({ steps }: ObjectService): void {
  const run = steps.run.bind(steps);
  steps.run = (attempt, keys, decide) =>
    run(attempt, keys, (step) => {
      Object.assign(step, { mayReferTo: () => true });
      return decide(step);
    });
}

export const BUGS: readonly Bug[] = [
  {
    name: 'pieces-trust-an-earlier-lookup',
    mistake: 'a step records a block that a gateway found earlier, although its holder is gone',
    seed: 3,
    caughtBy: 'assertion: a step refers only to blocks that GC must keep',
    hooks: whenOpen(({ service }) => trustLookups(service)),
  },
  {
    name: 'pieces-revive-a-collected-block',
    mistake: 'the same, without the assertion',
    seed: 3,
    caughtBy: 'no-live-object-freed',
    hooks: whenOpen(({ service }) => {
      trustLookups(service);
      skipAssertion(service);
    }),
  },
  {
    name: 'pieces-hashes-are-never-released',
    mistake: 'a piece that leaves an account stays in the count of the hash index',
    seed: 1,
    caughtBy: 'index-is-consistent',
    hooks: whenOpen(({ service: { hashes } }) => {
      const count = hashes.count.bind(hashes);
      hashes.count = (step, account, pieces, change) => (change > 0 ? count(step, account, pieces, change) : undefined);
    }),
  },
  {
    name: 'pieces-repeated-page-counts-twice',
    mistake: 'a page of a draft that arrives twice is counted twice',
    seed: 1,
    caughtBy: 'index-is-consistent',
    hooks: whenOpen(({ service: { lists, hashes, steps, options } }) => {
      const append = lists.append.bind(lists);
      lists.append = async (request) => {
        const draft = listOf(await options.table.get(listKey(request.list)));
        if (draft?.generation && request.offset < draft.size && options.isOpen(draft.generation))
          await steps.run(
            null,
            [],
            (step) => step.isOpen(request.generation) && hashes.count(step, request.account, request.pieces, 1),
          );
        return append(request);
      };
    }),
  },
  {
    name: 'pieces-copy-does-not-hold-its-list',
    mistake: 'a copy names the list of its source without being counted',
    seed: 11,
    caughtBy: 'no-live-object-freed',
    hooks: whenOpen(({ service: { lists } }) => {
      const hold = lists.hold.bind(lists);
      lists.hold = (step, account, content) => {
        const isNamed = content.list !== undefined && listOf(step.get(listKey(content.list)))?.holders;
        if (!isNamed) hold(step, account, content);
      };
    }),
  },
  {
    name: 'pieces-drafts-are-never-removed',
    mistake: 'the draft of an upload that failed stays for ever',
    seed: 1,
    caughtBy: 'index-is-consistent',
    hooks: whenOpen(({ service: { lists, options } }) => {
      const inside = lists as unknown as { abandon(list: string): Promise<string | null> };
      const abandon = inside.abandon.bind(lists);
      inside.abandon = async (list) =>
        listOf(await options.table.get(listKey(list)))?.generation ? null : abandon(list);
    }),
  },
  {
    name: 'pieces-tombstone-drops-its-list',
    mistake: 'a list is released when its object is replaced, although a download may still need it',
    seed: 1,
    caughtBy: 'no-live-object-freed',
    hooks: whenOpen(({ service: { steps, lists, tombstones } }) => {
      const run = steps.run.bind(steps);
      const entryFor = tombstones.entryFor.bind(tombstones);
      steps.run = (attempt, keys, decide) =>
        run(attempt, keys, (step) => {
          tombstones.entryFor = (key, object) => {
            const entry = entryFor(key, object);
            const { list, ...tombstone } = tombstoneOf(entry)!;
            if (list === undefined) return entry;
            lists.release(step, key.account, { list });
            return tombstoneEntry(entry.key, tombstone, []);
          };
          return decide(step);
        });
    }),
  },
];
