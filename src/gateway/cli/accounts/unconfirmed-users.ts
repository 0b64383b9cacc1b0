/** The warning of `node recover`, `cluster restore` and `gc adopt` about users that may have been removed. */

export interface UnconfirmedUser {
  readonly account: string;
  readonly name: string;
}

export function unconfirmedUserLines(users: readonly UnconfirmedUser[] = []): string[] {
  if (users.length === 0) return [];
  return [
    '',
    'No intact registry backup in the store confirms these users. A removed user or a replaced key may be valid again.',
    'Repeat any such removal or key change:',
    ...users.map(({ account, name }) => `  ${account}:${name}`),
  ];
}
