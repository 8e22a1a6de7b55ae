package bridge

// WrongSetting marks an error that can only be fixed by changing a setting. It keeps the error's text.
type WrongSetting struct{ error }

// Unwrap returns the error.
func (e WrongSetting) Unwrap() error { return e.error }

// Setting returns err as a [WrongSetting], or nil.
func Setting(err error) error {
	if err == nil {
		return nil
	}
	return WrongSetting{err}
}
