/** The operations of the admin API, as the server lists them in the page. */
import type { OperationId } from '../../../api/admin.ts';
import type { Role } from '../../../api/roles.ts';

export const OPERATIONS: Record<OperationId, { route: string; role: Role; kind: string }> = JSON.parse(
  document.getElementById('operations')!.textContent!,
);
