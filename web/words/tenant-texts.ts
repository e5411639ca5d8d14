/** The console's labels for a queue's tenants. */

export const tenantsEn = {
  title: 'Tenants',
  find: 'Tenant name',
  all: 'All tenants',
  empty: 'No tenant has a backlog, a failed item, an override or a pause.',
  held: 'Held tenants',
  status: 'Status',
  backlog: 'Backlog',
  limits: 'Limits',
  sizeMax: 'Size limit',
  override: (limit: string) => `${limit} (override)`,
  active: 'Active',
  heldBy: { pause: 'Paused', concurrency: 'At its concurrency', rateLimit: 'At its rate limit' },
  pausedUntil: (time: string) => `Paused until ${time}`,
  hint: {
    pause: 'No item of this tenant starts. Running items finish, and pushes are still accepted.',
    resume: 'The items of this tenant start again, within its limits.',
    purge:
      'This cancels every unfinished item of this tenant, also running ones. It cannot be undone.',
  },
};

export const tenantsZh: typeof tenantsEn = {
  title: '租户',
  find: '租户名称',
  all: '所有租户',
  empty: '没有租户存在积压、失败的任务、单独的限制或暂停。',
  held: '受限的租户',
  status: '状态',
  backlog: '积压',
  limits: '限制',
  sizeMax: '数量上限',
  override: (limit) => `${limit}（单独设置）`,
  active: '正常',
  heldBy: { pause: '已暂停', concurrency: '已达并发上限', rateLimit: '已达速率限制' },
  pausedUntil: (time) => `暂停至 ${time}`,
  hint: {
    pause: '此租户的任务都不再开始。运行中的任务会继续完成，仍可推送。',
    resume: '此租户的任务将在其限制内重新开始。',
    purge: '这会取消此租户所有未完成的任务，包括运行中的任务。此操作无法撤销。',
  },
};
