/** Operations on the stored configurations of a container, such as its policy. */
import { ArchipelagoError } from '../../base/index.ts';
import { readConfiguration } from '../buckets/configuration-cache.ts';
import { MAX_CONFIGURATION_BYTES } from '../buckets/records.ts';
import type { ConfigurationKind } from '../core/records.ts';
import type { ContainerContext } from './containers.ts';
import { enforce, isVirtual } from './context.ts';
import { ObjectError, unlessRefused } from './types.ts';

export { readConfiguration };

/** Returns the text of a configuration to a client that may administer the container. */
export async function getConfiguration(context: ContainerContext, kind: ConfigurationKind): Promise<string | null> {
  const { core, resource, found } = context;
  enforce(context, 'administer');
  if (found.container === null && !isVirtual(core, resource)) throw new ObjectError('no-container');
  return readConfiguration(core, resource, found.container, kind, String);
}

/** Null removes the configuration. A policy or CORS rules also claim the container's name, if that is free. */
export async function putConfiguration(context: ContainerContext, kind: ConfigurationKind, text: string | null) {
  const { account, container } = context.resource;
  enforce(context, 'administer');
  if (text !== null && Buffer.byteLength(text) > MAX_CONFIGURATION_BYTES) {
    const message = `The ${kind} configuration must not exceed ${MAX_CONFIGURATION_BYTES} bytes when it is stored.`;
    throw new ArchipelagoError('invalid-argument', message);
  }
  unlessRefused(await context.core.index.changeConfiguration({ account, container, kind, text }));
}
