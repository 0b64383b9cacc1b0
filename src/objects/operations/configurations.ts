/** Operations on the stored configurations of a container, such as its policy. */
import { ArchipelagoError } from '../../base/index.ts';
import { ConfigurationCache } from '../buckets/configuration-cache.ts';
import { type ConfigurationKind, MAX_CONFIGURATION_BYTES } from '../buckets/records.ts';
import type { ObjectCalls } from '../calls.ts';
import type { ContainerRecord } from '../core/records.ts';
import type { ContainerName } from '../sharing/records.ts';
import type { ContainerContext } from './containers.ts';
import { enforce, type ObjectCore, requireUpgrade } from './context.ts';
import { ObjectError, unlessRefused } from './types.ts';

const caches = new WeakMap<ObjectCalls, ConfigurationCache>();

/**
 * Returns a configuration without authorizing the request. It is that of `record`, or a newer one. The result of
 * `parse` is cached, so `parse` must be the same function in each call, and its result must not be changed.
 */
export async function readConfiguration<Value>(
  { index }: Pick<ObjectCore, 'index'>,
  { account, container }: ContainerName,
  record: ContainerRecord | null,
  kind: ConfigurationKind,
  parse: (text: string) => Value,
): Promise<Value | null> {
  const revision = record?.configurations?.[kind];
  if (revision === undefined) return null;
  const cache = caches.get(index) ?? new ConfigurationCache(index);
  caches.set(index, cache);
  return cache.read({ account, container, kind }, revision, parse);
}

/** Returns the text of a configuration to a client that may administer the container. */
export async function getConfiguration(context: ContainerContext, kind: ConfigurationKind): Promise<string | null> {
  const { core, resource, found } = context;
  // A virtual container is read-only, which refuses `administer`, and has no configurations.
  const isVirtual = core.virtual.has(resource.container);
  enforce(isVirtual ? { ...context, resource: { ...resource, container: null } } : context, 'administer');
  if (found.container === null && !isVirtual) throw new ObjectError('no-container');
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
  await requireUpgrade(context.core);
  unlessRefused(await context.core.index.changeConfiguration({ account, container, kind, text }));
}
