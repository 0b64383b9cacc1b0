/** The product's answer to "who can read this?" agrees with real reads and writes, and names no removed user. */
import type { ListedReader } from '../../../../src/base/index.ts';
import { jsonOf } from '../gateway.ts';
import { bucketOf, split } from '../paths.ts';
import type { Site } from '../site.ts';
import { ADMIN, ANONYMOUS, isMember, Violation } from '../steps.ts';
import type { View } from '../view.ts';

export async function checkAnswers(site: Site, view: View): Promise<void> {
  const isSuspended = site.cluster.registry.usersOf('lab').some(({ suspension }) => suspension?.isActive);
  for (const [path, file] of view.files) {
    if (split(path).account !== 'lab') continue;
    const request = site.gateway.swift(ADMIN, 'GET', `${bucketOf(path)}?readers=${split(path).name}`);
    const { readers } = await jsonOf<{ readers: ListedReader[] }>(request);
    for (const reader of readers)
      if (partiesOf(reader, site, view).length === 0 && reader.name !== ADMIN)
        throw new Violation('answer', `the answer for ${path} names ${reader.name}, which does not exist`);
    // The answer may qualify a reader, but only for a cause that exists.
    const excuses: Record<string, boolean> = { segments: file.hasSegments, suspended: isSuspended };
    for (const [right, real] of [['read', file.readers] as const, ['write', file.writers] as const]) {
      const holders = readers.filter(
        ({ rights, kind }) => rights.includes(right) && (right === 'read' || kind !== 'temporary-url'),
      );
      const admitted = (reader: ListedReader) =>
        partiesOf(reader, site, view).filter((each) => !isExcepted(reader, each));
      const omitted = real.find((each) => !holders.flatMap(admitted).includes(each));
      if (omitted) throw new Violation('answer', `${omitted} can ${right} ${path}, but the answer omits that`);
      const isCertain = ({ limits = [] }: ListedReader) => !limits.some(({ kind }) => excuses[kind]);
      const invented = holders
        .filter(isCertain)
        .flatMap(admitted)
        .find((each) => !real.includes(each));
      if (invented) throw new Violation('answer', `${invented} cannot ${right} ${path}, but the answer says so`);
    }
  }
}

function partiesOf({ kind, name }: ListedReader, site: Site, view: View): string[] {
  const users = view.users.filter((user) => user.startsWith(`${name}:`));
  switch (kind) {
    case 'anyone':
      return [...view.users, ANONYMOUS];
    case 'users':
      return [...view.users];
    case 'account':
      return users;
    case 'admins':
      return users.filter((user) => !isMember(user));
    case 'link':
      return view.links.has(name) ? [view.links.get(name)!.name] : [];
    case 'temporary-url':
      return [...site.urlKeys].flatMap(([key, path]) => (path === `${name}/` ? key : [])).slice(-1);
    default:
      return view.users.filter((user) => user === name);
  }
}

const isExcepted = ({ limits = [] }: ListedReader, user: string) =>
  limits.some((limit) => limit.kind === 'except' && limit.names.some((name) => `${user}:`.startsWith(`${name}:`)));
