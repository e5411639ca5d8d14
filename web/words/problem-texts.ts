/** What to do about an error, by its code. Other errors say that in their own message. */
export const problemsEn = {
  unreachable: 'The member does not respond. Check that it is running, and your network.',
  'no-leader': 'No leader. Check that a majority of the members is up.',
  'too-many-requests': 'The store is slow to respond. Check that a majority of the members is up.',
  conflict:
    'Nothing was changed, because this is no longer as it was shown. Close the dialog, and look at it again.',
  'access-denied': 'You lack the permission for this. Ask an administrator for it.',
  'invalid-auth-token': 'Your login has ended. Log in again.',
  'auth-revision-old': 'The access rules have just changed. Try again.',
  'authentication-failed': 'Wrong user name or password.',
  'root-user-missing': 'First add a user named root, and grant it the role root.',
  'root-role-missing': 'First grant the role root to the user root.',
  'invalid-auth-management':
    'This change is not allowed. Root must keep its role while access control is on, and a name may have 1,024 bytes.',
  'user-exists': 'This user already exists. Choose another name.',
  'role-exists': 'This role already exists. Choose another name.',
  'user-not-found': 'This user has been deleted. Close the dialog.',
  'role-not-found': 'This role has been deleted. Close the dialog.',
  'role-not-granted': 'This role has already been revoked. Close the dialog.',
  'item-exists': 'An item with this ID exists. Look it up, or choose another ID.',
  compacted: 'This revision has been compacted. Choose a later one.',
  'future-revision': 'This revision does not exist yet. Choose an earlier one.',
  'no-space': 'The store is full. Delete data, compact, and disarm the alarm in the overview.',
};

export const problemsZh: typeof problemsEn = {
  unreachable: '该成员没有响应。请检查它是否在运行，以及你的网络。',
  'no-leader': '没有领导者。请检查多数成员是否在线。',
  'too-many-requests': '存储响应缓慢。请检查多数成员是否在线。',
  conflict: '未做任何更改，因为它已与显示时不同。请关闭对话框后重新查看。',
  'access-denied': '你没有此权限，请联系管理员。',
  'invalid-auth-token': '登录已失效，请重新登录。',
  'auth-revision-old': '访问规则刚刚发生变化，请重试。',
  'authentication-failed': '用户名或密码错误。',
  'root-user-missing': '请先添加名为 root 的用户，并授予其 root 角色。',
  'root-role-missing': '请先为 root 用户授予 root 角色。',
  'invalid-auth-management':
    '不允许此更改。访问控制开启时 root 必须保留其角色，名称最长 1,024 字节。',
  'user-exists': '该用户已存在，请换一个名称。',
  'role-exists': '该角色已存在，请换一个名称。',
  'user-not-found': '该用户已被删除，请关闭对话框。',
  'role-not-found': '该角色已被删除，请关闭对话框。',
  'role-not-granted': '该角色已被撤销，请关闭对话框。',
  'item-exists': '已存在使用此 ID 的任务。请查找它，或换一个 ID。',
  compacted: '该修订版本已被压缩，请选择更新的版本。',
  'future-revision': '该修订版本尚不存在，请选择更早的版本。',
  'no-space': '存储已满。请删除数据、压缩，并在概览中解除警报。',
};
