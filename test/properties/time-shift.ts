/** Simulates the passing of time for a database and its clients. */
import { systemClock, type Clock } from '../../src/util/clock.js'
import type { SqlConnection, SqlDriver } from '../../src/stores/sql/connections/driver.js'

/**
 * For each dialect: the statement that sets a connection's time offset, and the expression that replaces the current
 * time.
 */
const SHIFT_SQL = {
  postgres: {
    setOffset: `SELECT set_config('test.passed', $1::text, false)`,
    now: 'clock_timestamp()',
    shiftedNow: `(clock_timestamp() + current_setting('test.passed')::interval)`,
    value: (ms: number) => `${String(ms)} milliseconds`,
  },
  mysql: {
    setOffset: 'SET @passed = ?',
    now: 'UTC_TIMESTAMP(6)',
    shiftedNow: '(UTC_TIMESTAMP(6) + INTERVAL @passed MICROSECOND)',
    value: (ms: number) => 1_000 * ms,
  },
}

/**
 * Shifts the clocks of the database and the engines together. The offset is a session variable, so that statement
 * texts stay constant and are planned only once.
 */
export class TimeShift {
  offsetMs = 0
  readonly clock: Clock = clockOf(() => this.offsetMs)

  on(driver: SqlDriver): SqlDriver {
    const { name, dialect, address } = driver
    const connect = async (limitMs?: number) => this.#shifted(await driver.connect(limitMs), dialect)
    return { name, dialect, address, connect }
  }

  #shifted(connection: SqlConnection, dialect: SqlDriver['dialect']): SqlConnection {
    const { setOffset, now, shiftedNow, value } = SHIFT_SQL[dialect]
    let sentOffsetMs = -1
    return {
      run: async (text, values) => {
        if (sentOffsetMs !== this.offsetMs) {
          sentOffsetMs = this.offsetMs
          await connection.run(setOffset, [value(sentOffsetMs)])
        }
        return connection.run(text.replaceAll(now, shiftedNow), values)
      },
      onClosed: (listener) => {
        connection.onClosed(listener)
      },
      end: () => connection.end(),
      destroy: () => {
        connection.destroy()
      },
    }
  }
}

function clockOf(offsetMs: () => number): Clock {
  return {
    now: () => systemClock.now() + offsetMs(),
    wall: () => systemClock.wall() + offsetMs(),
    uptime: () => systemClock.uptime() + offsetMs(),
    setTimer: (callback, delayMs, keepAlive) => systemClock.setTimer(callback, delayMs, keepAlive),
  }
}

/** Returns a driver that reuses one connection, for engines that run one after another. `end` closes the connection. */
export function reuseConnection(driver: SqlDriver): {
  readonly driver: SqlDriver
  readonly end: () => Promise<void>
} {
  const { name, dialect, address } = driver
  let opened: Promise<SqlConnection> | undefined
  const open = async (limitMs?: number): Promise<SqlConnection> => {
    const connection = await driver.connect(limitMs)
    // MySQL closes a connection that has been idle for too long.
    connection.onClosed(() => (opened = undefined))
    return connection
  }
  const connect = async (limitMs?: number): Promise<SqlConnection> => {
    const connection = await (opened ??= open(limitMs))
    const listeners: (() => void)[] = []
    const close = (): void => {
      for (const listener of listeners) listener()
    }
    return {
      run: (text, values) => connection.run(text, values),
      onClosed: (listener) => listeners.push(listener),
      end: () => {
        close()
        return Promise.resolve()
      },
      destroy: close,
    }
  }
  return { driver: { name, dialect, address, connect }, end: async () => (await opened)?.end() }
}
