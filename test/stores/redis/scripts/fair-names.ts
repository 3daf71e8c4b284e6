/** The owners, keys and start time that the tests of the fair lock scripts use. */
export const CLIENT = '9b1deb4d-3b7d-4bad-9bdd-2b0d7b3dcb6d'
export const [A, B, C, D, E] = [1, 2, 3, 4, 5].map((i) => `${CLIENT}:${i}`) as [
  string,
  string,
  string,
  string,
  string,
]

export const lock = 'orders:42'
export const queue = 'redisson_lock_queue:{orders:42}'
export const deadlines = 'redisson_lock_timeout:{orders:42}'
export const channel = 'redisson_lock__channel:{orders:42}'
export const START = 1_000_000
