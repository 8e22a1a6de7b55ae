package bridge

// WrongSetting marks an error that can only be fixed by changing a setting. It keeps the error's text.
type WrongSetting struct{ error }

// Unwrap returns the error.
func (e WrongSetting) Unwrap() error { return e.error }

// Setting wraps err in a [WrongSetting]. It returns nil if err is nil.
func Setting(err error) error {
	if err == nil {
		return nil
	}
	return WrongSetting{err}
}
