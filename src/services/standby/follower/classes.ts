/** The storage class of a replica: that of the same name, else the default one. */
import { DEFAULT_CLASS } from '../../../base/index.ts';
import type { GroupMember } from './plan.ts';

/** A cluster that lacked the class at its promotion still passes it on, so that a failback returns to it. */
export const followedClassOf = ({ description }: GroupMember) => description.class ?? description.sourceClass;

/** `classNames` are those of this cluster. */
export function localClassOf(member: GroupMember, classNames: readonly string[]): string {
  return classNames.find((name) => name === followedClassOf(member)) ?? DEFAULT_CLASS;
}

export function groupByClass(members: readonly GroupMember[], classNames: readonly string[]) {
  return Map.groupBy(members, (member) => localClassOf(member, classNames));
}
