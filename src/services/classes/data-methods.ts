/** The data process's part in the management of classes. It has the store. */
import { ArchipelagoError } from '../../base/index.ts';
import { type NodeStore, unlessLost } from '../../blocker/index.ts';
import type { DataMethods } from '../../cluster/protocol.ts';
import type { Handlers } from '../../rpc/index.ts';

export function classMethods(store: () => NodeStore) {
  const classes = () => {
    const { classes } = store();
    if (classes !== undefined) return classes;
    throw new ArchipelagoError('conflict', 'only a Ceph store has storage classes', {
      hint: "a directory has only the class 'default'",
    });
  };
  return {
    storeClasses: () => store().classes?.list() ?? null,
    classStatus: ({ name }) => store().status(name),
    checkClassPool: (definition) => classes().checkPool(definition),
    addClass: (definition) => classes().add(definition),
    closeClass: ({ name }) => classes().close(name),
    reopenClass: ({ name }) => classes().reopen(name),
    countClassObjects: ({ name, limit }) => unlessLost(classes().countObjects(name, limit)),
    removeClass: ({ name, closedAt }) => classes().remove(name, closedAt),
  } satisfies Partial<Handlers<DataMethods>>;
}
